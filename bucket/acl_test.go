package bucket

import (
	"bytes"
	"reflect"
	"strings"
	"testing"
)

const alice, bob = "alice", "bob"

func TestCannedACLGrants(t *testing.T) {
	grants := func(a *ACL) string {
		var list []string
		for _, g := range a.Grants {
			who := g.Account
			if g.Group != NoGroup {
				who = g.Group.URI()[strings.LastIndexByte(g.Group.URI(), '/')+1:]
			}
			list = append(list, who+" "+g.Permission.String())
		}
		return strings.Join(list, ", ")
	}
	for name, want := range map[string]string{
		"private":                   "bob FULL_CONTROL",
		"public-read":               "bob FULL_CONTROL, AllUsers READ",
		"public-read-write":         "bob FULL_CONTROL, AllUsers READ, AllUsers WRITE",
		"authenticated-read":        "bob FULL_CONTROL, AuthenticatedUsers READ",
		"log-delivery-write":        "bob FULL_CONTROL, LogDelivery WRITE, LogDelivery READ_ACP",
		"bucket-owner-read":         "bob FULL_CONTROL, alice READ",
		"bucket-owner-full-control": "bob FULL_CONTROL, alice FULL_CONTROL",
	} {
		a, ok := CannedACL(name, bob, alice)
		if !ok || grants(a) != want {
			t.Errorf("%s grants %s, want %s", name, grants(a), want)
			continue
		}
		if public := strings.Contains(want, "Users"); a.IsPublic() != public || a.WithoutPublic().IsPublic() {
			t.Errorf("%s: IsPublic is %v, and %v after WithoutPublic; want it true only before, for a public ACL",
				name, a.IsPublic(), a.WithoutPublic().IsPublic())
		}
		again, err := ParseACL(bob, a.Encode())
		if err != nil || !reflect.DeepEqual(a, again) || (a.Encode() == nil) != (name == "private") {
			t.Errorf("%s was stored as %x and read as %v, %v", name, a.Encode(), again, err)
		}
	}
	if own, _ := CannedACL("bucket-owner-full-control", alice, alice); !own.IsPrivate() {
		t.Errorf("the bucket's owner has a redundant grant: %s", grants(own))
	}
	if a, ok := CannedACL("public", alice, alice); ok {
		t.Errorf("an unknown canned ACL resolves to %s", grants(a))
	}
}

func TestEmptyACLDiffersFromPrivateACL(t *testing.T) {
	empty := &ACL{Owner: alice}
	if a, err := ParseACL(alice, empty.Encode()); err != nil || len(a.Grants) != 0 {
		t.Errorf("got %v, %v", a, err)
	}
}

func FuzzParseACL(f *testing.F) {
	for _, name := range []string{"private", "public-read-write", "bucket-owner-read"} {
		a, _ := CannedACL(name, alice, bob)
		f.Add(a.Encode())
	}
	f.Add((&ACL{}).Encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		a, err := ParseACL(alice, b)
		if err != nil {
			return
		}
		again, err := ParseACL(alice, a.Encode())
		if err != nil || !bytes.Equal(a.Encode(), again.Encode()) || len(a.Grants) > MaxGrants {
			t.Errorf("%x was read as %v, and then as %v, %v", b, a, again, err)
		}
	})
}
