package server

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/cluster/docstore"
	"github.com/ostraka/ostraka/feature/accountlimits"
)

// tenantClient sends the requests of a tenant's root user.
type tenantClient struct {
	t *testing.T
	s *stack
	cluster.Tenant
	keys      auth.Credentials
	userAgent string
}

func newTenantClient(t *testing.T) *tenantClient {
	c := &tenantClient{t: t, s: opened(t, nil, t.TempDir())}
	a, err := c.s.iam.CreateAccount(t.Context(), "research")
	mustSucceed(t, err)
	c.Tenant = cluster.Tenant{ID: a.ID, Canonical: a.Canonical}
	c.keys.AccessKeyID, c.keys.Secret, err = c.s.iam.NewRootKey(t.Context(), a.ID)
	mustSucceed(t, err)
	return c
}

func (c *tenantClient) send(want int, service, method, target, body string) string {
	c.t.Helper()
	r, w := httptest.NewRequestWithContext(c.t.Context(), method, "http://localhost"+target, strings.NewReader(body)), httptest.NewRecorder()
	r.RequestURI = target
	if r.Header.Set("User-Agent", c.userAgent); service == "iam" {
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}
	mustSucceed(c.t, auth.SignRequest(r, c.keys, "us-east-1", service, auth.HashPayload([]byte(body)), time.Now()))
	if c.s.handler.ServeHTTP(w, r); w.Code != want {
		c.t.Fatalf("%s %.100s %.100s: status %d, want %d: %s", method, target, body, w.Code, want, w.Body)
	}
	return w.Body.String()
}

func (c *tenantClient) iam(action string, parameters ...string) string {
	c.t.Helper()
	form := url.Values{"Action": {action}, "Version": {"2010-05-08"}}
	for p := range slices.Chunk(parameters, 2) {
		form.Set(p[0], p[1])
	}
	return c.send(http.StatusOK, "iam", http.MethodPost, "/", form.Encode())
}

// newBucket creates a versioned bucket with n objects that have long keys.
func (c *tenantClient) newBucket(name string, n int) {
	c.t.Helper()
	c.send(http.StatusOK, "s3", http.MethodPut, "/"+name, "")
	c.send(http.StatusOK, "s3", http.MethodPut, "/"+name+"?versioning", "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>")
	for i := range n {
		c.send(http.StatusOK, "s3", http.MethodPut, fmt.Sprintf("/%s/%d-%s", name, i, strings.Repeat("k", 1000)), "x")
	}
}

func (c *tenantClient) startRewind(want int, bucket string) {
	c.t.Helper()
	c.send(want, "s3", http.MethodPost, adminapi.BasePath+"rewinds/start", `{"bucket":"`+bucket+`","to":"2020-01-01T00:00:00Z"}`)
}

// rewind runs a rewind to a time before all objects, and returns its result.
func (c *tenantClient) rewind(bucket string) *adminapi.Rewind {
	c.t.Helper()
	c.startRewind(http.StatusOK, bucket)
	for timeout := time.After(time.Minute); ; {
		changed := c.s.control.Changed()
		var status adminapi.RewindStatus
		mustSucceed(c.t, json.Unmarshal([]byte(c.send(http.StatusOK, "s3", http.MethodGet, adminapi.BasePath+"rewinds?bucket="+bucket, "")), &status))
		if status.Rewind.State == adminapi.RewindDone {
			return status.Rewind
		}
		select {
		case <-changed:
		case <-timeout:
			c.t.Fatalf("the rewind has not succeeded: %+v", status.Rewind)
		}
	}
}

// If this test fails for a new collection, either list the collection as one that no tenant can write, or
// count it against the tenant's limit (see cluster.Charge and docstore.Collection.PerAccount) and write to
// it here.
func TestEveryCollectionThatATenantWritesIsCharged(t *testing.T) {
	t.Parallel()
	background := strings.Fields(`drained-drives
		lock starts starts-refused skipped-buckets restores losses usage-history quota-usage key-problems kms-probes storage-class secret-given unconfirmed
		recoveries voters recoded replication-checks`)
	operatorOnly := strings.Fields(`
		declared stop-reservation spare-claim account-limits account-quota rate-limit compat compat-defaults
		secret-keys secret-master-keys secret-named-keys secret-notify-target
		secret-remote remote-grants replica-admissions import import-bucket import-keys
		undo-window-events undo-window-notices`)
	// These have a fixed maximum size instead, because a tenant cannot delete their documents.
	bounded := []string{"revoked-keys"}
	c := newTenantClient(t)
	catalog := c.s.collections()
	measure := func() (charged int64, sizes map[string]int64) {
		state, sizes := c.s.control.State(), map[string]int64{}
		for d := range state.AllDocuments() {
			sizes[catalog.Find(d.Collection).Info().Name] += int64(len(d.Collection) + len(d.Key) + len(d.Value))
		}
		return state.AccountUsage(c.Tenant).Bytes, sizes
	}
	empty, _ := measure()
	c.newBucket("data", 1)
	c.send(http.StatusOK, "s3", http.MethodPut, "/data?website",
		"<WebsiteConfiguration><IndexDocument><Suffix>"+strings.Repeat("i", 500)+"</Suffix></IndexDocument></WebsiteConfiguration>")
	chargedBefore, before := measure()
	if chargedBefore-empty < before["bucket"] || before["bucket"] < 500 {
		t.Errorf("%d bytes of bucket settings are charged as %d", before["bucket"], chargedBefore-empty)
	}

	c.iam("CreateAccountAlias", "AccountAlias", "research")
	c.iam("CreateUser", "UserName", "ann")
	c.iam("CreateAccessKey", "UserName", "ann")
	c.iam("CreateLoginProfile", "UserName", "ann", "Password", "a long Password 1!")
	c.iam("CreateGroup", "GroupName", "staff")
	c.iam("CreatePolicy", "PolicyName", "p", "PolicyDocument", `{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"s3:*","Resource":"*"}}`)
	c.iam("CreateRole", "RoleName", "r", "AssumeRolePolicyDocument",
		`{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"sts:AssumeRole","Principal":{"AWS":"`+c.ID+`"}}}`)
	c.iam("CreateOpenIDConnectProvider", "Url", "https://issuer.example", "ClientIDList.member.1", "app")
	c.rewind("data")
	mustSucceed(t, c.s.iam.NoteUse(t.Context()))

	chargedAfter, after := measure()
	var growth int64
	for _, d := range catalog {
		switch name := d.Info().Name; {
		case name == "bucket" || slices.Contains(background, name) || slices.Contains(bounded, name):
		case slices.Contains(operatorOnly, name):
			if after[name] != before[name] {
				t.Errorf("a tenant has changed the collection %s", name)
			}
		case after[name] == 0:
			t.Errorf("the collection %s is neither written by this test nor listed as one that no tenant can write", name)
		default:
			growth += after[name] - before[name]
		}
	}
	if chargedAfter-chargedBefore != growth {
		t.Errorf("the tenant added %d bytes, but is charged %d; sizes before: %v, after: %v", growth, chargedAfter-chargedBefore, before, after)
	}
}

func TestATenantAtItsLimitCanRewindButNotGrow(t *testing.T) {
	t.Parallel()
	c := newTenantClient(t)
	const buckets = 24
	for i := range buckets {
		c.newBucket(fmt.Sprint("bucket-", i), 2)
	}
	if got := c.rewind("bucket-0"); len(got.Keys) != 2 {
		t.Errorf("below its limit, the tenant's rewind lists %d keys, want 2", len(got.Keys))
	}
	c.userAgent = strings.Repeat("a", 30_000)
	c.startRewind(http.StatusBadRequest, "bucket-0")
	c.userAgent = strings.Repeat("a", 2000)

	mustSucceed(t, accountlimits.Collection.Set(t.Context(), docstore.On(c.s.control), c.Canonical, &cluster.Limits{Bytes: 1}))
	before := c.s.control.State().UsedBytes()
	for i := range buckets {
		if got := c.rewind(fmt.Sprint("bucket-", i)); got.Counts.NoVersion != 2 {
			t.Errorf("at its limit, the tenant's rewind has the result %+v", got.Counts)
		}
	}
	state := c.s.control.State()
	if records, growth := len(slices.Collect(state.Documents("rewind"))), state.UsedBytes()-before; records != 17 || growth > 16<<10 {
		t.Errorf("the tenant has %d records, and the control plane grew by %d bytes", records, growth)
	}
}

func TestRewindRoutesCheckPermissionFirst(t *testing.T) {
	t.Parallel()
	c := newTenantClient(t)
	c.newBucket("data", 0)
	user := func(name, statement string) *tenantClient {
		c.iam("CreateUser", "UserName", name)
		c.iam("PutUserPolicy", "UserName", name, "PolicyName", "p", "PolicyDocument",
			`{"Version":"2012-10-17","Statement":{"Effect":"Allow","Resource":"*",`+statement+`}}`)
		u, err := c.s.iam.Users.Get(c.ID, name)
		mustSucceed(t, err)
		client := *c
		client.keys = auth.Credentials{AccessKeyID: name, Secret: "the secret of " + name}
		mustSucceed(t, c.s.iam.GiveKey(t.Context(), c.ID, u.ID, name, client.keys.Secret, false))
		return &client
	}
	outsider := user("outsider", `"Action":"s3:GetObject"`)
	reader := user("reader", `"Action":"s3:ListBucketVersions"`)
	folder := user("folder", `"Action":"s3:ListBucketVersions","Condition":{"StringLike":{"s3:prefix":"home/*"}}`)
	expect := func(c *tenantClient, status, cancel int) {
		t.Helper()
		c.send(status, "s3", http.MethodGet, adminapi.BasePath+"rewinds?bucket=data", "")
		c.send(cancel, "s3", http.MethodPost, adminapi.BasePath+"rewinds/cancel", `{"bucket":"data"}`)
	}
	expect(outsider, http.StatusForbidden, http.StatusForbidden)
	expect(reader, http.StatusOK, http.StatusForbidden)
	expect(folder, http.StatusOK, http.StatusForbidden)
	expect(c, http.StatusOK, http.StatusNotFound)
	c.rewind("data")
	expect(outsider, http.StatusForbidden, http.StatusForbidden)
	expect(reader, http.StatusOK, http.StatusForbidden)
}
