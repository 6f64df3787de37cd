package integration

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/minio/minio-go/v7"
)

func TestSearchRevealsOnlyWhatTheCallerMayRead(t *testing.T) {
	t.Parallel()
	m := &member{server: newServer(t, 1)}
	m.withTestLimits()
	m.start()
	m.makeBucket("files")
	c, root := m.minio(), aws.Credentials{AccessKeyID: accessKey, SecretAccessKey: secretKey}
	keys := []string{"ann/Open a+b%.txt", "ann/denied.txt", "ann/line\nbreak.txt", "ann/no-tags.txt", "ann/secret.txt", "bob/hidden.txt"}
	for _, key := range keys {
		o := minio.PutObjectOptions{UserMetadata: map[string]string{"salary": "90000"}, UserTags: map[string]string{"case": "4711"}}
		if key == "ann/secret.txt" {
			o.UserTags["class"] = "secret"
		}
		if _, err := c.PutObject(t.Context(), "files", key, strings.NewReader("abc"), 3, o); err != nil {
			t.Fatal(err)
		}
	}
	m.queryAs(root, 200, "iam:CreateUser", "UserName", "ann")
	ann := credentialsIn(m.queryAs(root, 200, "iam:CreateAccessKey", "UserName", "ann"))
	m.queryAs(root, 200, "iam:PutUserPolicy", "UserName", "ann", "PolicyName", "files", "PolicyDocument", `{"Version":"2012-10-17","Statement":[
		{"Effect":"Allow","Action":"s3:ListBucket","Resource":"arn:aws:s3:::files","Condition":{"StringLike":{"s3:prefix":"ann/*"}}},
		{"Effect":"Allow","Action":"s3:ListBucket","Resource":"arn:aws:s3:::files","Condition":{"StringEquals":{"s3:prefix":"","s3:delimiter":"/"}}},
		{"Effect":"Allow","Action":["s3:GetObject","s3:GetObjectTagging"],"Resource":"arn:aws:s3:::files/*"},
		{"Effect":"Deny","Action":"s3:GetObject","Resource":"arn:aws:s3:::files/ann/denied*"},
		{"Effect":"Deny","Action":"s3:GetObjectTagging","Resource":"arn:aws:s3:::files/ann/no-tags*"},
		{"Effect":"Deny","Action":["s3:GetObject","s3:GetObjectTagging"],"Resource":"*",
			"Condition":{"StringEquals":{"s3:ExistingObjectTag/class":"secret"}}}]}`)
	find := func(who aws.Credentials, code int, args ...string) string {
		t.Helper()
		return m.adminExit(code, append([]string{"find", "--access-key", who.AccessKeyID, "--secret-key", who.SecretAccessKey}, args...)...)
	}
	for _, c := range []struct {
		who  aws.Credentials
		args string
		want []string
	}{
		{root, "files --tag case=4711 --meta salary=90000 --min-size 3B --since 1h", keys},
		{root, "s3://files --name OPEN", keys[:1]},
		{root, "files --before 1h", nil},
		{ann, "files/ann/ --name *.TXT", keys[:5]},
		{ann, "files/ann/ --meta salary=90000", []string{keys[0], keys[2], keys[3]}},
		{ann, "files/ann/ --tag case=4711", keys[:3]},
		{ann, "files/ann/ --tag class", nil},
	} {
		var got []string
		for line := range strings.Lines(find(c.who, 0, strings.Fields(c.args+" --json")...)) {
			var o struct{ Key string }
			if json.Unmarshal([]byte(line), &o) == nil {
				got = append(got, o.Key)
			}
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("find %s as %s printed %q, want %q", c.args, c.who.AccessKeyID, got, c.want)
		}
	}
	// The user may list the top level only with a delimiter, and a search is recursive.
	for _, where := range []string{"files", "files/bob/", "files/an"} {
		if out := find(ann, 1, where, "--name", "hidden"); strings.Contains(out, "hidden.txt") || !strings.Contains(out, "s3:ListBucket") {
			t.Errorf("find %s printed %q, want a denial of s3:ListBucket", where, out)
		}
	}
	if out := find(root, 0, "files", "--name", "break"); !strings.Contains(out, `ann/line\nbreak.txt`) {
		t.Errorf("find printed %q, want an escaped line break", out)
	}
}
