package api

import (
	"context"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/auth/iam/iamtest"
	"github.com/ostraka/ostraka/bucket"
)

func TestAnAccountBlocksPublicAccess(t *testing.T) {
	w := newWorld(t)
	if _, err := w.store.Users.Create(t.Context(), iamtest.Operator, &iam.User{Entity: iam.Entity{Name: "ann"}}); err != nil {
		t.Fatal(err)
	}
	ask := func(who auth.Identity, account, method, body string) (int, string) {
		r := httptest.NewRequest(method, PublicAccessPath, strings.NewReader(body))
		r.Header.Set(AccountHeader, account)
		answer := httptest.NewRecorder()
		w.api.ServeHTTP(answer, r.WithContext(context.WithValue(t.Context(), senderKey{}, who)))
		return answer.Code, answer.Body.String()
	}
	const some = `<PublicAccessBlockConfiguration xmlns="http://awss3control.amazonaws.com/doc/2018-08-20/">` +
		`<IgnorePublicAcls>true</IgnorePublicAcls>` +
		`<RestrictPublicBuckets>TRUE</RestrictPublicBuckets></PublicAccessBlockConfiguration>`
	blocked := bucket.PublicAccessBlock{IgnorePublicACLs: true, RestrictPublicBuckets: true}
	for _, c := range []struct {
		name            string
		who             auth.Identity
		account, method string
		body            string
		status          int
		says            string
		then            bucket.PublicAccessBlock
	}{
		{"no block is set", root, iamtest.Operator, "GET", "", 404, "NoSuchPublicAccessBlockConfiguration", bucket.PublicAccessBlock{}},
		{"a user without permissions", w.user("ann"), iamtest.Operator, "PUT", some, 403, "AccessDenied", bucket.PublicAccessBlock{}},
		{"an anonymous caller", auth.Identity{Anonymous: true}, "", "PUT", some, 403, "AccessDenied", bucket.PublicAccessBlock{}},
		{"another account", root, "210987654321", "PUT", some, 403, "AccessDenied", bucket.PublicAccessBlock{}},
		{"the root user", root, iamtest.Operator, "PUT", some, 200, "", blocked},
		{"an unknown element", root, iamtest.Operator, "PUT", strings.Replace(some, "<Ignore", "<Other/><Ignore", 1), 400, "MalformedXML", blocked},
		{"no settings", root, iamtest.Operator, "PUT", "<PublicAccessBlockConfiguration/>", 400, "InvalidRequest", blocked},
		{"a setting without a value", root, iamtest.Operator, "PUT", strings.Replace(some, ">true<", "><", 1), 400, "MalformedXML", blocked},
		{"a repeated setting", root, iamtest.Operator, "PUT", strings.ReplaceAll(some, "RestrictPublicBuckets", "IgnorePublicAcls"), 400, "MalformedXML", blocked},
		{"no document", root, iamtest.Operator, "PUT", "", 400, "MalformedXML", blocked},
		{"the stored block", root, iamtest.Operator, "GET", "", 200, "<BlockPublicAcls>false</BlockPublicAcls><IgnorePublicAcls>true</IgnorePublicAcls>", blocked},
		{"another method", root, iamtest.Operator, "POST", "", 405, "MethodNotAllowed", blocked},
		{"its end", root, iamtest.Operator, "DELETE", "", 204, "", bucket.PublicAccessBlock{}},
	} {
		status, body := ask(c.who, c.account, c.method, c.body)
		if got := w.store.PublicAccessBlock(iamtest.Canonical); status != c.status || !strings.Contains(body, c.says) || got != c.then {
			t.Errorf("%s: got %d %s and the block %+v; want %d %s, %+v", c.name, status, body, got, c.status, c.says, c.then)
		}
	}
	if w.store.PublicAccessBlock("nobody") != bucket.AllBlocked {
		t.Error("an unknown account does not block all public access")
	}
}
