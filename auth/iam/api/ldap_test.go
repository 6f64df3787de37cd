package api_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/auth/iam/api"
	"github.com/ostraka/ostraka/auth/iam/directory"
	"github.com/ostraka/ostraka/auth/iam/directory/directorytest"
	"github.com/ostraka/ostraka/auth/iam/iamtest"
	"github.com/ostraka/ostraka/internal/errs"
)

// people is a fake directory that maps names to passwords. It also accepts addresses at
// example.net, and simulates an outage for the user "down".
type people map[string]string

func (p people) SignIn(_ context.Context, name, password string, admit directory.Admit) (*directory.Person, error) {
	name = strings.TrimSuffix(name, "@example.net")
	is, ok := p[name]
	if ok {
		finish, err := admit("uid=" + name)
		if err != nil {
			return nil, err
		}
		finish(is != password && is != "down")
	}
	switch {
	case is == "down":
		return nil, errs.E("test", errs.Unavailable, "the directory is down")
	case !ok || is != password:
		return nil, errs.E("test", errs.Denied, "wrong")
	}
	role := "staff"
	if name == "eve" {
		role = "others"
	}
	return &directory.Person{DN: "uid=" + name, Name: name, Role: "arn:aws:iam::" + iamtest.Operator + ":role/" + role}, nil
}

func TestAssumeRoleWithLDAPIdentity(t *testing.T) {
	var log bytes.Buffer
	s := newShop(t, func(c *api.Config) {
		c.SignIns, c.Logger = people{"ann": "ann-secret", "bob smith": "bob-secret", "eve": "eve-secret", "zoe": "down"}, slog.New(slog.NewTextHandler(&log, nil))
	})
	s.role("staff", `{"Federated":"arn:aws:iam::`+iamtest.Operator+`:ldap-provider/default"}`, `"sts:AssumeRoleWithWebIdentity"`, `{}`, allow(`"s3:*"`, "arn:aws:s3:::home/${ldap:username}/*"))
	s.role("others", here, `"sts:AssumeRole"`, `{}`, allow(`"*"`, "*"))
	sign := func(name, password string, form ...string) told {
		return s.ask(auth.Credentials{}, "sts", "AssumeRoleWithLDAPIdentity", append([]string{"LDAPUsername", name, "LDAPPassword", password}, form...)...)
	}
	ann := sign("ann", "ann-secret")
	s.want("the caller identity", ann.values["Arn"], "arn:aws:sts::"+iamtest.Operator+":assumed-role/staff/ann")
	s.want("the user's own folder", s.may(ann.credentials(), "s3:PutObject", "home/ann/k"), "")
	s.want("somebody else's", s.may(ann.credentials(), "s3:PutObject", "home/bob/k"), "AccessDenied")
	alias := sign("ann@example.net", "ann-secret")
	s.want("the session of an alias", alias.values["Arn"], ann.values["Arn"])
	s.want("the folder of an alias", s.may(alias.credentials(), "s3:PutObject", "home/ann/k"), "")
	read := sign("ann", "ann-secret", "Policy", allow(`"s3:GetObject"`, "*"), "DurationSeconds", "900")
	s.want("with a policy", s.may(read.credentials(), "s3:PutObject", "home/ann/k"), "AccessDenied")
	bob := sign("bob smith", "bob-secret")
	s.want("a user name that is not a valid session name", s.may(bob.credentials(), "s3:PutObject", "home/bob smith/k"), "")

	s.want("a wrong password", sign("ann", "guess-secret").code, "AccessDenied")
	s.want("a role that does not trust the directory", sign("eve", "eve-secret").code, "AccessDenied")
	s.want("a directory that is down", sign("zoe", "zoe-secret").code, "IDPCommunicationError")
	s.want("another directory", sign("ann", "ann-secret", "ConfigName", "second").code, "InvalidParameterValue")
	s.want("longer than the role allows", sign("ann", "ann-secret", "DurationSeconds", "10800").code, "ValidationError")

	for range 10 {
		sign("ann", "guess-secret")
	}
	s.want("the right password after too many wrong ones", sign("ann", "ann-secret").code, "AccessDenied")
	s.want("the same user under another name", sign("ann@example.net", "ann-secret").code, "AccessDenied")
	s.want("another user's password during the block", sign("bob smith", "bob-secret").code, "")
	s.now = s.now.Add(time.Minute)
	s.want("a minute later", sign("ann", "ann-secret").code, "")
	if text := log.String(); !strings.Contains(text, "user=ann") || strings.Contains(text, "-secret") {
		t.Errorf("the log lacks the user name, or contains a password: %s", text)
	}
	s.want("a cluster without an LDAP directory",
		newShop(t).ask(auth.Credentials{}, "sts", "AssumeRoleWithLDAPIdentity", "LDAPUsername", "ann", "LDAPPassword", "x").code, "OperationNotSupported")
}

// minio-go's own LDAP credential provider signs in over HTTP, with a real LDAP server as the
// directory.
func TestMinioGoSignsInByLDAP(t *testing.T) {
	at, _, ca := directorytest.Start(t)
	dir := t.TempDir()
	password, file := filepath.Join(dir, "password"), filepath.Join(dir, "ldap.yaml")
	for name, text := range map[string]string{password: "search-secret\n", file: fmt.Sprintf("url: %s\nca-file: %s\nbind-dn: cn=searcher,dc=example,dc=net\nbind-password-file: %s\n"+
		"user-base: ou=people,dc=example,dc=net\ngroup-base: ou=groups,dc=example,dc=net\n"+
		"roles:\n  - {group: \"cn=staff,ou=groups,dc=example,dc=net\", role: \"arn:aws:iam::%s:role/staff\"}\n", at, ca, password, iamtest.Operator)} {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	c, err := directory.Read(file)
	if err != nil {
		t.Fatal(err)
	}
	s := newShop(t, func(a *api.Config) { a.SignIns = directory.New(c) })
	s.now = time.Now() // minio-go uses the real clock.
	s.role("staff", `{"Federated":"arn:aws:iam::`+iamtest.Operator+`:ldap-provider/default"}`, `"sts:AssumeRoleWithWebIdentity"`, `{}`, allow(`"s3:GetObject"`, "arn:aws:s3:::home/${ldap:username}/*"))
	served := httptest.NewServer(s.api)
	defer served.Close()
	for name, ok := range map[string]bool{"ann": true, "eve": false} {
		signedIn, err := credentials.NewLDAPIdentity(served.URL, name, name+"-secret", credentials.LDAPIdentityExpiryOpt(time.Hour))
		s.must(err)
		k, err := signedIn.GetWithContext(nil)
		if (err == nil) != ok {
			t.Errorf("%s: %v", name, err)
		}
		if err == nil {
			s.want("the user's own folder",
				s.may(auth.Credentials{AccessKeyID: k.AccessKeyID, Secret: k.SecretAccessKey, SessionToken: k.SessionToken}, "s3:GetObject", "home/"+name+"/k"), "")
		}
	}
}

// MinIO's documentation shows a POST with the form in the URL.
func TestFormMayBeInTheURL(t *testing.T) {
	s := newShop(t)
	r := httptest.NewRequest("POST", "http://store/?Action=AssumeRoleWithLDAPIdentity&LDAPUsername=ann&LDAPPassword=x&Version=2011-06-15", nil)
	w := httptest.NewRecorder()
	s.api.ServeHTTP(w, r)
	if body := w.Body.String(); !strings.Contains(body, "--ldap-file") {
		t.Errorf("got %d %s", w.Code, body)
	}
}

// slow is a directory that blocks until it is released.
type slow struct {
	came chan struct{}
	may  chan struct{}
}

func (d slow) SignIn(context.Context, string, string, directory.Admit) (*directory.Person, error) {
	d.came <- struct{}{}
	<-d.may
	return nil, errs.E("test", errs.Denied, "wrong")
}

func TestSlowSignInsDoNotBlockOtherRequests(t *testing.T) {
	d := slow{make(chan struct{}), make(chan struct{})}
	s := newShop(t, func(c *api.Config) { c.SignIns = d })
	root := s.root(iamtest.Operator)
	sign := func(i int) string {
		return s.ask(auth.Credentials{}, "sts", "AssumeRoleWithLDAPIdentity", "LDAPUsername", fmt.Sprint(i), "LDAPPassword", "x").code
	}
	const places = 16
	var waiting sync.WaitGroup
	for i := range places {
		waiting.Go(func() { sign(i) })
		<-d.came
	}
	s.want("one more", sign(places), "Throttling")
	password := s.ask(auth.Credentials{}, "sts", "GetSessionTokenByPassword", "UserName", "nobody", "Password", "x")
	s.want("a sign-in with a password", password.code, "AccessDenied")
	token := s.ask(auth.Credentials{}, "sts", "AssumeRoleWithWebIdentity",
		"RoleArn", "arn:aws:iam::"+iamtest.Operator+":role/job", "RoleSessionName", "job", "WebIdentityToken", "token")
	if token.code == "Throttling" {
		t.Error("a sign-in with a token is throttled")
	}
	s.want("the root user", s.ask(root, "iam", "ListUsers").code, "")
	close(d.may)
	waiting.Wait()
}

func TestSlowBodiesDoNotBlockOtherRequests(t *testing.T) {
	s := newShop(t)
	root := s.root(iamtest.Operator)
	served := httptest.NewServer(s.api)
	defer served.Close()
	const all, places = 40, 16
	told := make(chan string, all)
	for range all {
		conn, err := net.Dial("tcp", served.Listener.Addr().String())
		s.must(err)
		defer conn.Close()
		_, err = conn.Write([]byte("POST / HTTP/1.1\r\nHost: store\r\nContent-Length: 100\r\n\r\nAction="))
		s.must(err)
		go func() {
			answer, _ := io.ReadAll(conn)
			told <- string(answer)
		}()
	}
	for range all - places {
		// The remaining requests hold the slots and wait for their request bodies.
		if answer := <-told; !strings.Contains(answer, "Throttling") {
			t.Errorf("an evicted request got %q, want Throttling", answer)
		}
	}
	for range places + 1 {
		r, err := http.PostForm(served.URL, url.Values{"Action": {"AssumeRoleWithLDAPIdentity"}, "Version": {"2011-06-15"}, "LDAPUsername": {"ann"}, "LDAPPassword": {"x"}})
		s.must(err)
		answer, err := io.ReadAll(r.Body)
		s.must(errors.Join(err, r.Body.Close()))
		if !strings.Contains(string(answer), "--ldap-file") {
			t.Errorf("a sign-in returned %s, want a mention of --ldap-file", answer)
		}
	}
	s.want("the root user", s.ask(root, "iam", "ListUsers").code, "")
}
