package s3api

import (
	"context"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/policy"
)

// people provides two accounts with the root keys of testKeys, and authorizes by bucket policies
// and ACLs.
type people struct {
	block map[string]bucket.PublicAccessBlock
}

var otherAccount = strings.Repeat("2", 64)

func (people) AccountID(canonical string) string {
	if canonical == testAccount || canonical == otherAccount {
		return canonical[:12]
	}
	return ""
}

func (p people) PublicAccessBlock(canonical string) bucket.PublicAccessBlock {
	return p.block[canonical]
}

func (people) UniqueID(arn string) string {
	if arn == "arn:aws:iam::222222222222:user/ann" {
		return "AIDAANN"
	}
	return ""
}

func (people) NameNow(arn, _ string) string { return strings.Replace(arn, "user/ann", "user/anna", 1) }

func (people) AccountNamed(name string) string {
	if name == "research" {
		return otherAccount[:12]
	}
	return ""
}

func (people) HasAccount(id string) bool {
	return id == testAccount || id == testAccount[:12] || id == otherAccount || id == otherAccount[:12]
}

func (p people) Decide(_ context.Context, r *auth.AccessRequest) error {
	who := &policy.Principal{}
	if id := r.Identity; !id.Anonymous {
		who = &policy.Principal{Type: policy.Root, Account: p.AccountID(id.AccountID), CanonicalID: id.AccountID}
	}
	switch auth.EvaluateBucket(r, who, p).Outcome {
	case policy.Allowed:
		return nil
	case policy.Undecided:
		return auth.ErrUndecided
	}
	return errNo
}

func withPeople(p people) func(*Config) {
	return func(c *Config) { c.Decider, c.Accounts, c.Public = p, p, func(string) bool { return true } }
}

// anybody sends an unsigned request.
func (w *world) anybody(method, target, body string, headers ...string) *answer {
	w.t.Helper()
	return w.send(w.request(method, target, body, headers...))
}

// step is a request with its expected response status.
type step struct {
	who, method, target, body string
	headers                   []string
	want                      int
	code                      string // the expected error code; "" accepts any code
}

const (
	owner, other, anonymous = "owner", "other", "anonymous"
)

// play sends the requests in order and checks their responses.
func (w *world) play(steps []step) {
	w.t.Helper()
	for _, s := range steps {
		var a *answer
		switch s.who {
		case owner:
			a = w.do(s.method, s.target, s.body, s.headers...)
		case other:
			a = w.doAs(otherKey, s.method, s.target, s.body, s.headers...)
		default:
			a = w.anybody(s.method, s.target, s.body, s.headers...)
		}
		if a.StatusCode != s.want || s.code != "" && a.code() != s.code {
			w.t.Errorf("%s: %s %s %v: %d %s, want %d %s", s.who, s.method, s.target, s.headers, a.StatusCode, a.body, s.want, s.code)
		}
	}
}

func ownershipDoc(o string) string {
	return "<OwnershipControls><Rule><ObjectOwnership>" + o + "</ObjectOwnership></Rule></OwnershipControls>"
}

func blockDoc(names ...string) string {
	doc := "<PublicAccessBlockConfiguration>"
	if len(names) == 0 {
		doc += "<BlockPublicAcls>false</BlockPublicAcls>"
	}
	for _, n := range names {
		doc += "<" + n + ">true</" + n + ">"
	}
	return doc + "</PublicAccessBlockConfiguration>"
}

func policyDoc(statements ...string) string {
	return `{"Version":"2012-10-17","Statement":[{` + strings.Join(statements, "},{") + `}]}`
}

const readsAll = `"Effect":"Allow","Principal":"*","Action":["s3:GetObject","s3:ListBucket"],"Resource":["arn:aws:s3:::bucket","arn:aws:s3:::bucket/*"]`

func TestNewBucketIsPrivate(t *testing.T) {
	onEveryStore(t, func(t *testing.T, w *world) {
		w.play([]step{
			{owner, "PUT", "/bucket", "", nil, 200, ""},
			{owner, "PUT", "/bucket/k", "x", nil, 200, ""},
			{other, "GET", "/bucket/k", "", nil, 403, "AccessDenied"},
			{anonymous, "GET", "/bucket/k", "", nil, 403, "AccessDenied"},
			{anonymous, "GET", "/bucket/none", "", nil, 403, "AccessDenied"},
			{owner, "PUT", "/bucket?acl", "", []string{"X-Amz-Acl", "private"}, 400, "AccessControlListNotSupported"},
			{owner, "PUT", "/bucket/k?acl", "", []string{"X-Amz-Acl", "public-read"}, 400, "AccessControlListNotSupported"},
			{owner, "PUT", "/bucket/l", "", []string{"X-Amz-Acl", "public-read"}, 400, "AccessControlListNotSupported"},
			{owner, "PUT", "/bucket/l", "", []string{"X-Amz-Acl", "bucket-owner-full-control"}, 200, ""},
			{owner, "PUT", "/bucket/l", "", []string{"X-Amz-Grant-Full-Control", "id=" + testAccount}, 200, ""},
			{other, "PUT", "/bucket/l", "", []string{"X-Amz-Acl", "bucket-owner-full-control"}, 403, "AccessDenied"},
			{owner, "PUT", "/bucket?publicAccessBlock", "<PublicAccessBlockConfiguration/>", nil, 400, "InvalidRequest"},
			{owner, "PUT", "/bucket?policy", policyDoc(readsAll), nil, 403, "AccessDenied"},
			{owner, "GET", "/bucket?policy", "", nil, 404, "NoSuchBucketPolicy"},
			{owner, "GET", "/bucket?policyStatus", "", nil, 404, "NoSuchBucketPolicy"},
			{owner, "GET", "/bucket", "", []string{"X-Amz-Expected-Bucket-Owner", testAccount[:12]}, 200, ""},
			{owner, "GET", "/bucket", "", []string{"X-Amz-Expected-Bucket-Owner", otherAccount[:12]}, 403, "AccessDenied"},
			{owner, "DELETE", "/bucket?policy", "", nil, 204, ""},
			{owner, "PUT", "/bucket?ownershipControls", ownershipDoc("Nobody"), nil, 400, "MalformedXML"},
			{owner, "PUT", "/bucket?ownershipControls", "<OwnershipControls/>", nil, 400, "MalformedXML"},
			{owner, "PUT", "/bucket?ownershipControls", "<OwnershipControls><Rule/></OwnershipControls>", nil, 400, "MalformedXML"},
			{owner, "PUT", "/bucket?publicAccessBlock", blockDoc("Other"), nil, 400, "MalformedXML"},
			{owner, "PUT", "/bucket?publicAccessBlock", blockDoc("BlockPublicAcls", "BlockPublicAcls"), nil, 400, "MalformedXML"},
		})
		if a := w.want(200, "GET", "/bucket?ownershipControls", ""); !strings.Contains(a.body, "BucketOwnerEnforced") {
			t.Errorf("the ownership is %s", a.body)
		}
		if a := w.want(200, "GET", "/bucket?publicAccessBlock", ""); strings.Count(a.body, ">true<") != 4 {
			t.Errorf("the block is %s", a.body)
		}
	}, withPeople(people{}))
}

func TestAPublicFolderByPolicy(t *testing.T) {
	onEveryStore(t, func(t *testing.T, w *world) {
		folder := policyDoc(`"Effect":"Allow","Principal":"*","Action":"s3:GetObject","Resource":"arn:aws:s3:::bucket/public/*"`)
		w.play([]step{
			{owner, "PUT", "/bucket", "", nil, 200, ""},
			{owner, "PUT", "/bucket/public/k", "x", nil, 200, ""},
			{owner, "PUT", "/bucket/k", "x", nil, 200, ""},
			{owner, "DELETE", "/bucket?publicAccessBlock", "", nil, 204, ""},
			{owner, "GET", "/bucket?publicAccessBlock", "", nil, 404, "NoSuchPublicAccessBlockConfiguration"},
			{owner, "DELETE", "/bucket?publicAccessBlock", "", nil, 204, ""},
			{owner, "PUT", "/bucket?policy", folder, nil, 204, ""},
			{anonymous, "GET", "/bucket/public/k", "", nil, 200, ""},
			{other, "HEAD", "/bucket/public/k", "", nil, 200, ""},
			// Without list permission, a missing key yields 403 instead of 404.
			{anonymous, "GET", "/bucket/public/none", "", nil, 403, "AccessDenied"},
			{anonymous, "GET", "/bucket/k", "", nil, 403, "AccessDenied"},
			{anonymous, "GET", "/bucket", "", nil, 403, "AccessDenied"},
			{anonymous, "PUT", "/bucket/public/k", "", nil, 403, "AccessDenied"},
			{anonymous, "GET", "/bucket?policy", "", nil, 403, "AccessDenied"},
			{owner, "PUT", "/bucket?publicAccessBlock", blockDoc("RestrictPublicBuckets"), nil, 200, ""},
			{anonymous, "GET", "/bucket/public/k", "", nil, 403, "AccessDenied"},
			{other, "GET", "/bucket/public/k", "", nil, 403, "AccessDenied"},
			{owner, "GET", "/bucket/public/k", "", nil, 200, ""},
			{owner, "PUT", "/bucket?publicAccessBlock", blockDoc(), nil, 200, ""},
			{anonymous, "GET", "/bucket/public/k", "", nil, 200, ""},
		})
		if a := w.want(200, "GET", "/bucket?policy", ""); a.body != folder || a.Header.Get("Content-Type") != "application/json" {
			t.Errorf("the policy is %s of type %s", a.body, a.Header.Get("Content-Type"))
		}
		if a := w.want(200, "GET", "/bucket?policyStatus", ""); !strings.Contains(a.body, "<IsPublic>true</IsPublic>") {
			t.Errorf("the status is %s", a.body)
		}
		w.play([]step{
			{owner, "PUT", "/bucket?publicAccessBlock", blockDoc("BlockPublicPolicy"), nil, 200, ""},
			// The existing policy still applies.
			{anonymous, "GET", "/bucket/public/k", "", nil, 200, ""},
			{owner, "PUT", "/bucket?policy", folder, nil, 403, "AccessDenied"},
			{owner, "DELETE", "/bucket?policy", "", nil, 204, ""},
			{anonymous, "GET", "/bucket/public/k", "", nil, 403, "AccessDenied"},
		})
	}, withPeople(people{}))
}

func TestInvalidPoliciesAreRejected(t *testing.T) {
	w := newWorld(t, withPeople(people{}))
	w.want(200, "PUT", "/bucket", "")
	w.want(204, "DELETE", "/bucket?publicAccessBlock", "")
	for _, c := range []struct{ name, text, message string }{
		{"nothing", "", "Policies must be valid JSON and the first byte must be '{'"},
		{"a text", "invalid json", "Policies must be valid JSON and the first byte must be '{'"},
		{"no statements", "{}", "Missing required field Statement"},
		{"another bucket", strings.ReplaceAll(policyDoc(readsAll), ":::bucket", ":::another"), "Policy has invalid resource"},
		{"an unknown action", strings.Replace(policyDoc(readsAll), "GetObject", "GetNothing", 1), "Policy has invalid action"},
		{"a missing user", strings.Replace(policyDoc(readsAll), `"*"`, `{"AWS":"arn:aws:iam::222222222222:user/bob"}`, 1), "Invalid principal in policy"},
		{"a long one", strings.Replace(policyDoc(readsAll), "2012", strings.Repeat(" ", 20<<10)+"2012", 1), "20480"},
	} {
		a := w.do("PUT", "/bucket?policy", c.text)
		if a.StatusCode != 400 || a.code() != "MalformedPolicy" || !strings.Contains(a.body, c.message) {
			t.Errorf("%s: %d %s, want MalformedPolicy: %s", c.name, a.StatusCode, a.body, c.message)
		}
	}
	ann := strings.Replace(policyDoc(readsAll), `"*"`, `{"AWS":"arn:aws:iam::222222222222:user/ann"}`, 1)
	w.want(204, "PUT", "/bucket?policy", ann)
	if a := w.want(200, "GET", "/bucket?policy", ""); a.body != strings.Replace(ann, "user/ann", "user/anna", 1) {
		t.Errorf("after the rename, the policy is %s", a.body)
	}
	b, _ := w.store.HeadBucket(t.Context(), "bucket")
	for id, want := range map[string]policy.Outcome{"AIDAANN": policy.Allowed, "AIDAOTHER": policy.ImplicitDeny} {
		all, err := policy.Parse(policy.Managed, `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"*","Resource":"*"}]}`)
		if err != nil {
			t.Fatal(err)
		}
		p := &policy.Principal{Type: policy.User, Account: "222222222222", ARN: "arn:aws:iam::222222222222:user/ann", UniqueID: id, Identity: []*policy.Policy{all}}
		r := &auth.AccessRequest{Action: "s3:GetObject", Resource: auth.Resource{ARN: "arn:aws:s3:::bucket/k", Owner: testAccount}, Bucket: &b, Keys: &accessQuery{}}
		if got := auth.EvaluateBucket(r, p, people{}).Outcome; got != want {
			t.Errorf("ann with the id %s: %v, want %v", id, got, want)
		}
	}
}

// The owner's root user can always change the policy, and other accounts never can.
func TestDenyAllPolicyCanBeRemoved(t *testing.T) {
	w := newWorld(t, withPeople(people{}))
	w.play([]step{
		{owner, "PUT", "/bucket", "", nil, 200, ""},
		{owner, "DELETE", "/bucket?publicAccessBlock", "", nil, 204, ""},
		{owner, "PUT", "/bucket?policy", policyDoc(`"Effect":"Allow","Principal":"*","Action":"s3:*","Resource":["arn:aws:s3:::bucket","arn:aws:s3:::bucket/*"]`), nil, 204, ""},
		{other, "PUT", "/bucket?policy", policyDoc(readsAll), nil, 405, "MethodNotAllowed"},
		{other, "GET", "/bucket?policy", "", nil, 405, "MethodNotAllowed"},
		{other, "DELETE", "/bucket?policy", "", nil, 405, "MethodNotAllowed"},
		{anonymous, "DELETE", "/bucket?policy", "", nil, 405, "MethodNotAllowed"},
		{owner, "PUT", "/bucket?policy", policyDoc(`"Effect":"Deny","Principal":"*","Action":"s3:*","Resource":["arn:aws:s3:::bucket","arn:aws:s3:::bucket/*"]`), nil, 204, ""},
		{owner, "GET", "/bucket", "", nil, 403, "AccessDenied"},
		{owner, "GET", "/bucket?policy", "", nil, 200, ""},
		{owner, "DELETE", "/bucket?policy", "", nil, 204, ""},
		{owner, "GET", "/bucket", "", nil, 200, ""},
	})
}

// grants summarizes the grants in an ACL response.
func grants(t *testing.T, body string) string {
	t.Helper()
	var list []string
	for _, m := range regexp.MustCompile(`<(?:ID|URI)>([^<]*)</.*?<Permission>([^<]*)<`).FindAllStringSubmatch(body[strings.Index(body, "<AccessControlList>"):], -1) {
		who := m[1][strings.LastIndexByte(m[1], '/')+1:]
		who = strings.NewReplacer(testAccount, owner, otherAccount, other).Replace(who)
		list = append(list, who+" "+m[2])
	}
	return strings.Join(list, ", ")
}

func TestObjectsWithACLs(t *testing.T) {
	onEveryStore(t, func(t *testing.T, w *world) {
		acl := func(who, key, want string) {
			t.Helper()
			a := w.do("GET", "/bucket/"+key+"?acl", "")
			if who == other {
				a = w.doAs(otherKey, "GET", "/bucket/"+key+"?acl", "")
			}
			if a.StatusCode != 200 || grants(t, a.body) != want {
				t.Errorf("%s reads %s: %d %s, want %s", who, key, a.StatusCode, a.body, want)
			}
		}
		w.play([]step{
			{owner, "PUT", "/bucket", "", []string{"X-Amz-Object-Ownership", "ObjectWriter"}, 200, ""},
			{owner, "PUT", "/bucket?acl", "", []string{"X-Amz-Acl", "public-read-write"}, 403, "AccessDenied"},
			{owner, "PUT", "/bucket/k", "", []string{"X-Amz-Acl", "public-read"}, 403, "AccessDenied"},
			{owner, "DELETE", "/bucket?publicAccessBlock", "", nil, 204, ""},
			{owner, "PUT", "/bucket?acl", "", []string{"X-Amz-Acl", "public-read-write"}, 200, ""},

			{owner, "PUT", "/bucket/open", "x", []string{"X-Amz-Acl", "public-read"}, 200, ""},
			{owner, "PUT", "/bucket/shut", "x", nil, 200, ""},
			{anonymous, "GET", "/bucket/open", "", nil, 200, ""},
			{anonymous, "GET", "/bucket/shut", "", nil, 403, "AccessDenied"},
			// With list permission, a missing key yields 404.
			{anonymous, "GET", "/bucket/none", "", nil, 404, "NoSuchKey"},
			{anonymous, "GET", "/bucket", "", nil, 200, ""},
			{anonymous, "GET", "/bucket/open?acl", "", nil, 403, "AccessDenied"},

			{other, "PUT", "/bucket/theirs", "x", nil, 200, ""},
			{other, "GET", "/bucket/theirs", "", nil, 200, ""},
			{owner, "GET", "/bucket/theirs", "", nil, 403, "AccessDenied"},
			{owner, "HEAD", "/bucket/theirs", "", nil, 403, ""},
			{owner, "GET", "/bucket/theirs?acl", "", nil, 403, "AccessDenied"},
			{owner, "PUT", "/bucket/copy", "", []string{"X-Amz-Copy-Source", "bucket/theirs"}, 403, "AccessDenied"},
			{owner, "PUT", "/bucket/theirs?acl", "", []string{"X-Amz-Acl", "public-read"}, 403, "AccessDenied"},
			{other, "PUT", "/bucket/theirs?acl", "", []string{"X-Amz-Acl", "bucket-owner-read"}, 200, ""},
			{owner, "GET", "/bucket/theirs", "", nil, 200, ""},
			{owner, "GET", "/bucket/theirs?tagging", "", nil, 403, "AccessDenied"},
			{other, "PUT", "/bucket/granted", "x", []string{"X-Amz-Grant-Read", "id=" + testAccount, "X-Amz-Grant-Full-Control", `id="` + otherAccount + `"`}, 200, ""},
			{owner, "GET", "/bucket/granted", "", nil, 200, ""},
			{anonymous, "PUT", "/bucket/nobodys", "x", nil, 200, ""},
			{anonymous, "GET", "/bucket/nobodys", "", nil, 403, "AccessDenied"},
			{owner, "GET", "/bucket/nobodys", "", nil, 200, ""},
			{owner, "DELETE", "/bucket/nobodys", "", nil, 204, ""},
		})
		acl(owner, "open", "owner FULL_CONTROL, AllUsers READ")
		acl(owner, "shut", "owner FULL_CONTROL")
		acl(other, "theirs", "other FULL_CONTROL, owner READ")
		acl(other, "granted", "owner READ, other FULL_CONTROL")

		// A copy is private regardless of the source's ACL. A multipart upload keeps its initial
		// ACL.
		w.want(200, "PUT", "/bucket/copy", "", "X-Amz-Copy-Source", "bucket/open")
		acl(owner, "copy", "owner FULL_CONTROL")
		id := between(t, w.want(200, "POST", "/bucket/upload?uploads", "", "X-Amz-Acl", "authenticated-read").body, "<UploadId>", "</UploadId>")
		etag := w.want(200, "PUT", "/bucket/upload?partNumber=1&uploadId="+id, "x").Header.Get("ETag")
		w.want(200, "POST", "/bucket/upload?uploadId="+id, "<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>"+etag+"</ETag></Part></CompleteMultipartUpload>")
		acl(owner, "upload", "owner FULL_CONTROL, AuthenticatedUsers READ")
		w.play([]step{{other, "GET", "/bucket/upload", "", nil, 200, ""}, {anonymous, "GET", "/bucket/upload", "", nil, 403, "AccessDenied"}})

		// With IgnorePublicAcls, public grants have no effect and are omitted from the returned
		// ACL.
		w.want(200, "PUT", "/bucket?publicAccessBlock", blockDoc("IgnorePublicAcls"))
		w.play([]step{{anonymous, "GET", "/bucket/open", "", nil, 403, "AccessDenied"}, {other, "GET", "/bucket", "", nil, 403, "AccessDenied"}, {owner, "GET", "/bucket/theirs", "", nil, 200, ""}})
		acl(owner, "open", "owner FULL_CONTROL")
		w.want(200, "PUT", "/bucket?publicAccessBlock", blockDoc())

		// The bucket owner owns all objects, but only while ACLs are disabled.
		w.play([]step{
			{owner, "PUT", "/bucket?ownershipControls", ownershipDoc("BucketOwnerEnforced"), nil, 400, "InvalidBucketAclWithObjectOwnership"},
			{owner, "PUT", "/bucket?acl", "", []string{"X-Amz-Acl", "private"}, 200, ""},
			{owner, "PUT", "/bucket?ownershipControls", ownershipDoc("BucketOwnerEnforced"), nil, 200, ""},
			{owner, "GET", "/bucket/theirs", "", nil, 200, ""},
			{other, "GET", "/bucket/theirs", "", nil, 403, "AccessDenied"},
			{anonymous, "GET", "/bucket/open", "", nil, 403, "AccessDenied"},
		})
		acl(owner, "theirs", "owner FULL_CONTROL")
		if a := w.want(200, "GET", "/bucket", ""); strings.Contains(a.body, otherAccount) {
			t.Errorf("the listing names another owner than the bucket's: %s", a.body)
		}
		w.play([]step{
			{owner, "DELETE", "/bucket?ownershipControls", "", nil, 204, ""},
			{owner, "GET", "/bucket?ownershipControls", "", nil, 404, "OwnershipControlsNotFoundError"},
			{anonymous, "GET", "/bucket/open", "", nil, 200, ""},
			{other, "GET", "/bucket/theirs", "", nil, 200, ""},
		})
	}, withPeople(people{}))
}

func TestObjectOwnershipAcrossAccounts(t *testing.T) {
	writes := policyDoc(`"Effect":"Allow","Principal":"*","Action":"s3:PutObject","Resource":"arn:aws:s3:::bucket/*"`)
	for _, c := range []struct{ ownership, acl, owner string }{
		{"BucketOwnerEnforced", "", testAccount},
		{"BucketOwnerEnforced", "bucket-owner-full-control", testAccount},
		{"BucketOwnerPreferred", "", otherAccount},
		{"BucketOwnerPreferred", "private", otherAccount},
		{"BucketOwnerPreferred", "bucket-owner-full-control", testAccount},
		{"ObjectWriter", "", otherAccount},
		{"ObjectWriter", "bucket-owner-full-control", otherAccount},
	} {
		w := newWorld(t, withPeople(people{}))
		w.want(200, "PUT", "/bucket", "", "X-Amz-Object-Ownership", c.ownership)
		w.want(204, "DELETE", "/bucket?publicAccessBlock", "")
		w.want(204, "PUT", "/bucket?policy", writes)
		var headers []string
		if c.acl != "" {
			headers = []string{"X-Amz-Acl", c.acl}
		}
		if a := w.doAs(otherKey, "PUT", "/bucket/k", "x", headers...); a.StatusCode != 200 {
			t.Errorf("%s, %q: %d %s", c.ownership, c.acl, a.StatusCode, a.body)
		}
		info, err := w.store.Head(t.Context(), object.Bucket{Name: "bucket"}, "k", object.GetOptions{})
		if err != nil || info.Info.Owner != c.owner {
			t.Errorf("%s, %q: owned by %s, want %s; %v", c.ownership, c.acl, info.Info.Owner, c.owner, err)
		}
	}
}

func TestBucketOwnerCanForbidSharing(t *testing.T) {
	w := newWorld(t, withPeople(people{}))
	w.want(200, "PUT", "/bucket", "", "X-Amz-Object-Ownership", "ObjectWriter")
	w.want(204, "DELETE", "/bucket?publicAccessBlock", "")
	writes := `"Effect":"Allow","Principal":"*","Action":"s3:PutObject","Resource":"arn:aws:s3:::bucket/*"`
	w.want(204, "PUT", "/bucket?policy", policyDoc(writes))
	shared := []string{"X-Amz-Acl", "public-read"}
	w.play([]step{{other, "PUT", "/bucket/k", "x", shared, 200, ""}, {anonymous, "PUT", "/bucket/l", "x", shared, 200, ""}, {anonymous, "GET", "/bucket/l", "", nil, 200, ""}})
	w.want(204, "PUT", "/bucket?policy", policyDoc(writes, `"Effect":"Deny","Principal":"*","Action":"s3:PutObjectAcl","Resource":"arn:aws:s3:::bucket/*"`))
	w.play([]step{{other, "PUT", "/bucket/k", "x", shared, 403, "AccessDenied"}, {anonymous, "PUT", "/bucket/l", "x", shared, 403, "AccessDenied"}, {other, "PUT", "/bucket/k", "x", nil, 200, ""}})
}

// A listing with metadata reveals only the metadata that the caller could read.
func TestListingMetadataRequiresReadPermission(t *testing.T) {
	w := newWorld(t, withPeople(people{}))
	w.want(200, "PUT", "/bucket", "", "X-Amz-Object-Ownership", "ObjectWriter")
	w.want(204, "DELETE", "/bucket?publicAccessBlock", "")
	w.want(200, "PUT", "/bucket?acl", "", "X-Amz-Acl", "public-read-write")
	w.want(200, "PUT", "/bucket/mine", "x", "X-Amz-Meta-Colour", "blue")
	w.play([]step{{other, "PUT", "/bucket/theirs", "x", []string{"X-Amz-Meta-Colour", "red"}, 200, ""}})
	list := w.want(200, "GET", "/bucket?list-type=2&metadata=true", "").body
	if !strings.Contains(list, "blue") || strings.Contains(list, "red") {
		t.Errorf("the owner of only one of the objects received\n%s", list)
	}
}

func TestInitiatorMayAbortAnUpload(t *testing.T) {
	onEveryStore(t, func(t *testing.T, w *world) {
		w.want(200, "PUT", "/bucket", "", "X-Amz-Object-Ownership", "ObjectWriter")
		w.want(204, "DELETE", "/bucket?publicAccessBlock", "")
		w.want(200, "PUT", "/bucket?acl", "", "X-Amz-Acl", "public-read-write")
		began := func(key string) string {
			return "/bucket/k?uploadId=" + between(t, w.doAs(key, "POST", "/bucket/k?uploads", "").body, "<UploadId>", "</UploadId>")
		}
		mine, theirs := began(testKey), began(otherKey)
		w.play([]step{
			{other, "GET", mine, "", nil, 403, "AccessDenied"},
			{other, "DELETE", mine, "", nil, 403, "AccessDenied"},
			{anonymous, "DELETE", theirs, "", nil, 403, "AccessDenied"},
			{other, "GET", theirs, "", nil, 200, ""},
			{owner, "GET", theirs, "", nil, 200, ""},
			{other, "DELETE", theirs, "", nil, 204, ""},
			{owner, "DELETE", mine, "", nil, 204, ""},
		})
	}, withPeople(people{}))
}

func TestTheAccountBlocksAllItsBuckets(t *testing.T) {
	w := newWorld(t, withPeople(people{block: map[string]bucket.PublicAccessBlock{testAccount: bucket.AllBlocked}}))
	w.play([]step{
		{owner, "PUT", "/bucket", "", []string{"X-Amz-Object-Ownership", "ObjectWriter"}, 200, ""},
		{owner, "DELETE", "/bucket?publicAccessBlock", "", nil, 204, ""},
		{owner, "PUT", "/bucket?policy", policyDoc(readsAll), nil, 403, "AccessDenied"},
		{owner, "PUT", "/bucket?acl", "", []string{"X-Amz-Acl", "public-read"}, 403, "AccessDenied"},
		{owner, "PUT", "/bucket/k", "", []string{"X-Amz-Acl", "authenticated-read"}, 403, "AccessDenied"},
	})
}

func TestOpenBuckets(t *testing.T) {
	w := newWorld(t, withPeople(people{}), func(c *Config) { c.OpenBuckets = true })
	w.play([]step{
		{owner, "PUT", "/bucket", "", []string{"X-Amz-Acl", "public-read"}, 200, ""},
		{owner, "GET", "/bucket?ownershipControls", "", nil, 404, "OwnershipControlsNotFoundError"},
		{owner, "GET", "/bucket?publicAccessBlock", "", nil, 404, "NoSuchPublicAccessBlockConfiguration"},
		{owner, "PUT", "/bucket/k", "x", nil, 200, ""},
		{anonymous, "GET", "/bucket", "", nil, 200, ""},
	})
	if a := w.anybody("GET", "/bucket", ""); !strings.Contains(a.body, "<Key>k</Key>") || strings.Contains(a.body, "Owner") {
		t.Errorf("an anonymous client is shown %s", a.body)
	}
	w.play([]step{
		// In us-east-1, creating the bucket again resets its ACL.
		{owner, "PUT", "/bucket", "", nil, 200, ""},
		{anonymous, "GET", "/bucket", "", nil, 403, "AccessDenied"},
		{owner, "PUT", "/closed", "", []string{"X-Amz-Object-Ownership", "BucketOwnerEnforced"}, 200, ""},
		{owner, "PUT", "/closed?acl", "", []string{"X-Amz-Acl", "private"}, 400, "AccessControlListNotSupported"},
	})
}

func TestOpenBucketsRespondLikeOtherStores(t *testing.T) {
	w := newWorld(t, withPeople(people{}), func(c *Config) { c.OpenBuckets = true })
	w.want(200, "PUT", "/bucket", "")
	status := func(when, public string) {
		t.Helper()
		if a := w.want(200, "GET", "/bucket?policyStatus", ""); !strings.Contains(a.body, "<IsPublic>"+public+"</IsPublic>") {
			t.Errorf("%s: %s, want %s", when, a.body, public)
		}
	}
	status("without policy and list", "false")
	for _, acl := range []string{"public-read", "authenticated-read"} {
		w.want(200, "PUT", "/bucket?acl", "", "X-Amz-Acl", acl)
		status(acl, "true")
	}
	w.want(200, "PUT", "/bucket?publicAccessBlock", blockDoc("IgnorePublicAcls"))
	status("with lists that are ignored", "false")

	named := func(account string) string {
		return policyDoc(`"Effect":"Allow","Principal":{"AWS":"arn:aws:iam::` + account + `:root"},"Action":"s3:ListBucket","Resource":"arn:aws:s3:::bucket"`)
	}
	w.play([]step{
		{other, "GET", "/bucket", "", nil, 403, "AccessDenied"},
		{owner, "PUT", "/bucket?policy", named("nobody"), nil, 400, "MalformedPolicy"},
		{owner, "PUT", "/bucket?policy", named("research"), nil, 204, ""},
		{other, "GET", "/bucket", "", nil, 200, ""},
	})
	status("for one account", "false")
	if a := w.want(200, "GET", "/bucket?policy", ""); a.body != named(otherAccount[:12]) {
		t.Errorf("the policy is %s", a.body)
	}

	w.want(204, "PUT", "/bucket?policy", named(""))
	if a := w.want(200, "GET", "/bucket?policy", ""); a.body != named(testAccount[:12]) {
		t.Errorf("the policy for an account without a name is %s", a.body)
	}

	// A condition on the copy source applies regardless of how the source bucket's name is written.
	w.want(200, "PUT", "/bucket/secret", "x")
	w.want(204, "PUT", "/bucket?policy", policyDoc(`"Effect":"Allow","Principal":"*","Action":["s3:GetObject","s3:PutObject"],"Resource":"arn:aws:s3:::bucket/*"`,
		`"Effect":"Deny","Principal":"*","Action":"s3:PutObject","Resource":"arn:aws:s3:::bucket/*","Condition":{"StringEquals":{"s3:x-amz-copy-source":"bucket/secret"}}`))
	for _, name := range []string{"bucket", ":bucket", testAccount + ":bucket"} {
		w.play([]step{{other, "PUT", "/bucket/theirs", "", []string{"X-Amz-Copy-Source", name + "/secret"}, 403, "AccessDenied"}})
	}
	// If a policy requires conditional writes, only the header values that AWS supports satisfy it.
	for _, c := range []struct{ key, loose string }{{"if-none-match", `"another"`}, {"if-match", "*"}} {
		w.want(204, "PUT", "/bucket?policy", policyDoc(`"Effect":"Allow","Principal":"*","Action":"s3:PutObject","Resource":"arn:aws:s3:::bucket/*"`,
			`"Effect":"Deny","Principal":"*","Action":"s3:PutObject","Resource":"arn:aws:s3:::bucket/*","Condition":{"Null":{"s3:`+c.key+`":"true"}}`))
		w.play([]step{
			{other, "PUT", "/bucket/secret", "y", nil, 403, "AccessDenied"},
			{other, "PUT", "/bucket/secret", "y", []string{c.key, c.loose}, 403, "AccessDenied"},
			{other, "PUT", "/bucket/secret", "y", []string{c.key, `"another"`, c.key, c.loose}, 403, "AccessDenied"},
		})
	}
	w.play([]step{{other, "PUT", "/bucket/secret", "y", []string{"if-match", `"another"`}, 412, "PreconditionFailed"}})
	w.want(204, "DELETE", "/bucket?policy", "")

	one := w.want(200, "PUT", "/bucket/k", "one").Header.Get("Etag")
	w.play([]step{
		{owner, "GET", "/:bucket/k", "", nil, 200, ""},
		{owner, "GET", "/" + testAccount + ":bucket/k", "", nil, 200, ""},
		{owner, "GET", "/research:bucket/k", "", nil, 403, "AccessDenied"},
		{owner, "GET", "/:none/k", "", nil, 404, "NoSuchBucket"},
		{other, "GET", "/:bucket/k", "", nil, 403, "AccessDenied"},
		{owner, "PUT", "/:another", "", nil, 400, "InvalidBucketName"},
		{owner, "PUT", "/bucket/copy", "", []string{"X-Amz-Copy-Source", ":bucket/k"}, 200, ""},

		{owner, "PUT", "/bucket/k", "two", []string{"If-None-Match", one}, 412, "PreconditionFailed"},
		{owner, "PUT", "/bucket/k", "two", []string{"If-None-Match", `"another"`}, 200, ""},
		{owner, "PUT", "/bucket/k", "three", []string{"If-Match", "*"}, 200, ""},
		{owner, "PUT", "/bucket/none", "x", []string{"If-Match", "*"}, 404, "NoSuchKey"},
		{owner, "PUT", "/bucket/k", "x", []string{"If-Match", "*", "If-None-Match", "*"}, 501, "NotImplemented"},
		{owner, "PUT", "/bucket/k", "x", []string{"X-Amz-Checksum-Algorithm", "CRC"}, 400, "InvalidRequest"},
	})
	if a := w.want(200, "PUT", "/bucket/k", "hello", "X-Amz-Checksum-Algorithm", "CRC32C"); a.Header.Get("X-Amz-Checksum-Crc32c") != "mnG7TA==" {
		t.Errorf("the requested checksum is missing from %v", a.Header)
	}
}

func TestInvalidACLsAreRejected(t *testing.T) {
	const logs = "http://acs.amazonaws.com/groups/s3/LogDelivery"
	doc := func(owner, grantee, permission string) string {
		return "<AccessControlPolicy>" + owner + "<AccessControlList><Grant>" + grantee + "<Permission>" + permission + "</Permission></Grant></AccessControlList></AccessControlPolicy>"
	}
	grantee := func(kind, inside string) string {
		return `<Grantee xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" xsi:type="` + kind + `">` + inside + "</Grantee>"
	}
	mine, group := "<Owner><ID>"+testAccount+"</ID></Owner>", grantee("Group", "<URI>"+logs+"</URI>")
	w := newWorld(t, withPeople(people{}))
	w.want(200, "PUT", "/bucket", "", "X-Amz-Object-Ownership", "ObjectWriter")
	w.want(200, "PUT", "/bucket/k", "")
	for _, target := range []string{"/bucket?acl", "/bucket/k?acl"} {
		for _, c := range []struct {
			name, body string
			headers    []string
			code, says string
		}{
			{"an unknown name", "", []string{"X-Amz-Acl", "fake-acl"}, "InvalidArgument", "x-amz-acl"},
			{"an unknown group", "", []string{"X-Amz-Grant-Write", `uri="http://acs.amazonaws.com/groups/s3/FakeGroup"`}, "InvalidArgument", "Invalid group uri"},
			{"an unknown sort of grantee", "", []string{"X-Amz-Grant-Write", `fakekey="1234"`}, "InvalidArgument", "Argument format not recognized"},
			{"an unknown account", "", []string{"X-Amz-Grant-Write", `id="wrong-id"`}, "InvalidArgument", "Invalid id"},
			{"an address", "", []string{"X-Amz-Grant-Write", `emailAddress="a@example.test"`}, "UnresolvableGrantByEmailAddress", ""},
			{"two sorts of headers", "", []string{"X-Amz-Acl", "private", "X-Amz-Grant-Read", `uri="` + logs + `"`}, "InvalidRequest", "Specifying both Canned ACLs and Header Grants is not allowed"},
			{"a header and a document", doc(mine, group, "READ"), []string{"X-Amz-Acl", "private"}, "UnexpectedContent", ""},
			{"nothing", "", nil, "MissingSecurityHeader", "x-amz-acl"},
			{"no owner", doc("", group, "WRITE"), nil, "MalformedACLError", ""},
			{"an unknown permission", doc(mine, group, "WRONG"), nil, "MalformedACLError", ""},
			{"an unknown owner", doc("<Owner><ID>wrong-id</ID></Owner>", group, "READ"), nil, "InvalidArgument", "CanonicalUser/ID"},
			{"an unknown group in a document", doc(mine, grantee("Group", "<URI>"+logs+"s</URI>"), "READ"), nil, "InvalidArgument", "Group/URI"},
			{"an unknown account in a document", doc(mine, grantee("CanonicalUser", "<ID>wrong-id</ID>"), "READ"), nil, "InvalidArgument", "CanonicalUser/ID"},
			{"a type that is not that of the grantee", doc(mine, grantee("BadType", "<ID>"+testAccount+"</ID>"), "READ"), nil, "MalformedACLError", ""},
			{"an empty document", "<AccessControlPolicy/>", nil, "MalformedACLError", ""},
			{"another owner", doc("<Owner><ID>"+otherAccount+"</ID></Owner>", group, "READ"), nil, "AccessDenied", ""},
		} {
			if a := w.do("PUT", target, c.body, c.headers...); a.code() != c.code || !strings.Contains(a.body, c.says) {
				t.Errorf("%s: %s: %d %s, want %s %s", target, c.name, a.StatusCode, a.body, c.code, c.says)
			}
		}
		w.want(200, "PUT", target, doc(mine, group, "READ_ACP"))
		if a := w.want(200, "GET", target, ""); grants(t, a.body) != "LogDelivery READ_ACP" {
			t.Errorf("%s: the grants are %s", target, a.body)
		}
		if a := w.want(200, "GET", target, ""); w.do("PUT", target, a.body).StatusCode != 200 {
			t.Errorf("%s: the returned ACL is rejected: %s", target, a.body)
		}
	}
	w.want(200, "PUT", "/bucket?versioning", "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>")
	w.want(204, "DELETE", "/bucket/k", "")
	if a := w.do("PUT", "/bucket/k?acl", "", "X-Amz-Acl", "private"); a.code() != "MethodNotAllowed" {
		t.Errorf("of a delete marker: %d %s", a.StatusCode, a.body)
	}
}

func FuzzParseACL(f *testing.F) {
	h := New(Config{Authorizer: auth.RootOnly{}, Accounts: people{}})
	for _, name := range []string{"private", "public-read-write", "log-delivery-write"} {
		list, _ := bucket.CannedACL(name, testAccount, testAccount)
		f.Add(string(h.aclDocument(list).body))
	}
	f.Add("<AccessControlPolicy/>")
	f.Fuzz(func(t *testing.T, text string) {
		c := &call{h: h, auth: &auth.Request{}}
		list, err := c.aclParser().parseDocument(text)
		if err != nil {
			return
		}
		told := string(h.aclDocument(list).body)
		again, err := c.aclParser().parseDocument(told)
		if err != nil || !slices.Equal(list.Grants, again.Grants) || list.Owner != again.Owner {
			t.Errorf("%q was parsed as %+v, encoded as %s, and parsed again as %+v, %v", text, list, told, again, err)
		}
	})
}
