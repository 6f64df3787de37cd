package directory

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	ber "github.com/go-asn1-ber/asn1-ber"
	"github.com/go-ldap/ldap/v3"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/outbound/outboundtest"
)

// noAnswer is the value of fakeDirectory.bindResult for a bind that gets no response.
const noAnswer = -1

// fakeDirectory is an LDAP server with the user ann. Her last group is cn=contractors.
type fakeDirectory struct {
	groups     int
	sizeLimit  int  // If positive, a search without paging returns at most this many entries.
	pages      bool // Paging lifts sizeLimit.
	bindResult int
	binds      atomic.Int64
}

// start serves f, and returns a client for it.
func (f *fakeDirectory) start(t *testing.T, s *outboundtest.Server, scheme string) *Directory {
	s.Serve(func(c net.Conn) {
		if scheme == "ldaps" {
			c = tls.Server(c, s.ServerTLS())
		}
		f.serve(c, s.ServerTLS())
	})
	c, err := parse([]byte(`{url: "` + scheme + "://" + s.Address() + `", user-base: ou=people, group-base: ou=groups, roles: [
		{group: cn=contractors, role: "arn:aws:iam::1:role/restricted"}, {group: "*", role: "arn:aws:iam::1:role/staff"}]}`))
	if err != nil {
		t.Fatal(err)
	}
	c.CAFile = filepath.Join(t.TempDir(), "ca.pem")
	write(t, c.CAFile, string(s.CA()))
	d := New(c)
	d.dial = s.Dial
	return d
}

func text(s string) *ber.Packet {
	return ber.NewString(ber.ClassUniversal, ber.TypePrimitive, ber.TagOctetString, s, "")
}

func composite(class ber.Class, tag ber.Tag, children ...*ber.Packet) *ber.Packet {
	p := ber.Encode(class, ber.TypeConstructed, tag, nil, "")
	for _, child := range children {
		p.AppendChild(child)
	}
	return p
}

func sequence(children ...*ber.Packet) *ber.Packet {
	return composite(ber.ClassUniversal, ber.TagSequence, children...)
}

func result(operation ber.Tag, code int) *ber.Packet {
	return composite(ber.ClassApplication, operation, ber.NewInteger(ber.ClassUniversal, ber.TypePrimitive, ber.TagEnumerated, code, ""), text(""), text(""))
}

func entry(dn string, attributes ...*ber.Packet) *ber.Packet {
	return composite(ber.ClassApplication, ldap.ApplicationSearchResultEntry, text(dn), sequence(attributes...))
}

func (f *fakeDirectory) serve(c net.Conn, config *tls.Config) {
	for {
		request, err := ber.ReadPacket(c)
		if err != nil {
			return
		}
		send := func(parts ...*ber.Packet) {
			_, _ = c.Write(sequence(append(request.Children[:1:1], parts...)...).Bytes()) // The next read fails too.
		}
		switch operation := request.Children[1]; {
		case operation.Tag == ldap.ApplicationExtendedRequest:
			send(result(ldap.ApplicationExtendedResponse, 0))
			c = tls.Server(c, config)
		case operation.Tag == ldap.ApplicationBindRequest:
			f.binds.Add(1)
			if f.bindResult != noAnswer {
				send(result(ldap.ApplicationBindResponse, f.bindResult))
			}
		case operation.Children[0].Value == "ou=people":
			send(entry("uid=ann", sequence(text("uid"), composite(ber.ClassUniversal, ber.TagSet, text("ann")))))
			send(result(ldap.ApplicationSearchResultDone, 0))
		default:
			f.listGroups(request, send)
		}
	}
}

func (f *fakeDirectory) listGroups(request *ber.Packet, send func(...*ber.Packet)) {
	var from, code int
	to := f.groups
	next := ldap.NewControlPaging(0)
	if f.pages && len(request.Children) > 2 {
		control, _ := ldap.DecodeControl(request.Children[2].Children[0])
		paging := control.(*ldap.ControlPaging)
		from, _ = strconv.Atoi(string(paging.Cookie))
		if end := from + int(paging.PagingSize); end < f.groups {
			to = end
			next.SetCookie([]byte(strconv.Itoa(end)))
		}
	} else if f.sizeLimit > 0 && f.groups > f.sizeLimit {
		to = f.sizeLimit
		code = ldap.LDAPResultSizeLimitExceeded
	}
	for i := from; i < to; i++ {
		if i == f.groups-1 {
			send(entry("cn=contractors"))
		} else {
			send(entry(fmt.Sprint("cn=", i)))
		}
	}
	send(result(ldap.ApplicationSearchResultDone, code), composite(ber.ClassContext, 0, next.Encode()))
}

func TestOutboundSuite(t *testing.T) {
	for _, scheme := range []string{"ldap", "ldaps"} {
		t.Run(scheme, func(t *testing.T) {
			outboundtest.Run(t, outboundtest.Client{
				Timeout: handshakeTimeout + responseTimeout,
				Start: func(t *testing.T, s *outboundtest.Server) outboundtest.Instance {
					f := &fakeDirectory{groups: 2}
					d := f.start(t, s, scheme)
					return outboundtest.Instance{
						Call: func(ctx context.Context) error {
							p, err := d.SignIn(ctx, "ann", "secret", anybody)
							if err == nil && !strings.HasSuffix(p.Role, "restricted") {
								t.Errorf("got the role %s", p.Role)
							}
							return err
						},
						Performed: func() int { return int(f.binds.Load()) },
						Problem:   d.Problem,
						Trust:     func(pem []byte) { write(t, d.CAFile, string(pem)) },
					}
				},
			})
		})
	}
}

func TestRoleNeedsTheCompleteListOfGroups(t *testing.T) {
	for _, c := range []struct {
		directory *fakeDirectory
		complete  bool
	}{
		{&fakeDirectory{groups: 500, sizeLimit: 500}, true},
		{&fakeDirectory{groups: 521, sizeLimit: 500}, false},
		{&fakeDirectory{groups: 521, sizeLimit: 500, pages: true}, true},
		{&fakeDirectory{groups: maxGroups + 1, sizeLimit: 500, pages: true}, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			d := c.directory.start(t, outboundtest.NewServer(t), "ldap")
			p, err := d.SignIn(t.Context(), "ann", "secret", anybody)
			restricted := err == nil && strings.HasSuffix(p.Role, "restricted")
			if c.complete && !restricted || !c.complete && !errs.Is(err, errs.Unavailable) || d.Problem() != "" {
				t.Errorf("%+v: got %+v, %v, and the problem %q", c.directory, p, err, d.Problem())
			}
		})
	}
}

func TestWhichAttemptsCountAsFailed(t *testing.T) {
	for bindResult, want := range map[int]bool{
		ldap.LDAPResultSuccess:            false,
		ldap.LDAPResultBusy:               false,
		ldap.LDAPResultUnavailable:        false,
		ldap.LDAPResultInvalidCredentials: true,
		ldap.LDAPResultOther:              true,
		noAnswer:                          true,
	} {
		synctest.Test(t, func(t *testing.T) {
			// The group search fails even if the password is right.
			f := &fakeDirectory{groups: 2, sizeLimit: 1, bindResult: bindResult}
			var results []bool
			_, err := f.start(t, outboundtest.NewServer(t), "ldap").SignIn(t.Context(), "ann", "secret", func(string) (func(bool), error) {
				return func(failed bool) { results = append(results, failed) }, nil
			})
			if err == nil || len(results) != 1 || results[0] != want {
				t.Errorf("result code %d: got %v and the failures %v, want [%t]", bindResult, err, results, want)
			}
		})
	}
}

func TestProblemClearsWithoutASignIn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := outboundtest.NewServer(t)
		d := new(fakeDirectory).start(t, s, "ldap")
		go d.Watch(t.Context())
		s.Set(outboundtest.Fault{Refuse: true})
		_, err := d.SignIn(t.Context(), "ann", "secret", anybody)
		time.Sleep(time.Hour + time.Second)
		if err == nil || d.Problem() == "" {
			t.Errorf("during the outage: got %v and the problem %q", err, d.Problem())
		}
		s.Set(outboundtest.Fault{})
		time.Sleep(probeEvery)
		if problem := d.Problem(); problem != "" {
			t.Errorf("after the outage: %s", problem)
		}
	})
}
