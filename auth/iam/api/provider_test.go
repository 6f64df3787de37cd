package api

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/auth/iam/iamtest"
)

func TestOpenIDConnectProviders(t *testing.T) {
	w := newWorld(t)
	const arn = "arn:aws:iam::" + iamtest.Operator + ":oidc-provider/id.example.com:8443/realms/Main"
	print := strings.Repeat("0a", 20)
	create := []string{"Url", "https://id.example.com:8443/realms/Main", "ClientIDList.member.1", "b", "ClientIDList.member.2", "a", "ClientIDList.member.3", "b", "ThumbprintList.member.1", print,
		"Tags.member.1.Key", "k", "Tags.member.1.Value", "v"}
	if made := w.must("CreateOpenIDConnectProvider", create...); made.one("OpenIDConnectProviderArn") != arn || made.one("Tags.member.Key") != "k" {
		t.Errorf("CreatePolicy returned unexpected fields: %+v", made.fields)
	}
	w.as(root, "CreateOpenIDConnectProvider", create...).refused("EntityAlreadyExists", "the same one again")
	for _, address := range []string{"id.example.com", "ftp://id.example.com", "https://",
		"https://id.example.com?x=1", "https://id.example.com?", "https://u:p@id.example.com",
		"https://id.example.com#x"} {
		w.as(root, "CreateOpenIDConnectProvider", "Url", address).refused("InvalidInput", address)
	}

	clients := func(when string, want ...string) {
		t.Helper()
		if p := w.must("GetOpenIDConnectProvider", "OpenIDConnectProviderArn", arn); !slices.Equal(p.all("ClientIDList.member"), want) ||
			p.one("Url") != "id.example.com:8443/realms/Main" || p.one("ThumbprintList.member") != print {
			t.Errorf("%s: %+v", when, p.fields)
		}
	}
	clients("made", "b", "a")
	for range 2 {
		w.must("AddClientIDToOpenIDConnectProvider", "OpenIDConnectProviderArn", arn, "ClientID", "c")
	}
	clients("one more", "b", "a", "c")
	for range 2 {
		w.must("RemoveClientIDFromOpenIDConnectProvider", "OpenIDConnectProviderArn", arn, "ClientID", "b")
	}
	clients("one less", "a", "c")
	print = strings.Repeat("0b", 20)
	w.must("UpdateOpenIDConnectProviderThumbprint", "OpenIDConnectProviderArn", arn, "ThumbprintList.member.1", print)
	clients("another certificate", "a", "c")
	many := []string{"OpenIDConnectProviderArn", arn}
	for i := range 6 {
		many = append(many, fmt.Sprintf("ThumbprintList.member.%d", i+1), print)
	}
	w.as(root, "UpdateOpenIDConnectProviderThumbprint", many...).refused("InvalidInput", "six certificates")

	w.must("TagOpenIDConnectProvider", "OpenIDConnectProviderArn", arn, "Tags.member.1.Key", "a", "Tags.member.1.Value", "")
	w.must("UntagOpenIDConnectProvider", "OpenIDConnectProviderArn", arn, "TagKeys.member.1", "K")
	if tags := w.must("ListOpenIDConnectProviderTags", "OpenIDConnectProviderArn", arn); !slices.Equal(tags.all("Tags.member.Key"), []string{"a"}) {
		t.Errorf("the provider's tags are %+v, want only a", tags.fields)
	}
	if list := w.must("ListOpenIDConnectProviders"); !slices.Equal(list.all("OpenIDConnectProviderList.member.Arn"), []string{arn}) {
		t.Errorf("list: %+v", list.fields)
	}
	w.must("DeleteOpenIDConnectProvider", "OpenIDConnectProviderArn", arn)
	for _, action := range []string{"GetOpenIDConnectProvider", "DeleteOpenIDConnectProvider", "AddClientIDToOpenIDConnectProvider"} {
		w.as(root, action, "OpenIDConnectProviderArn", arn, "ClientID", "c").refused("NoSuchEntity", action+" of a deleted one")
	}
	w.as(root, "GetOpenIDConnectProvider", "OpenIDConnectProviderArn", readOnly).refused("NoSuchEntity", "the ARN of a policy")
}

// A provider with an http URL is a different issuer from the same address with https, so its URL is
// reported with the scheme.
func TestAProviderWithoutTLS(t *testing.T) {
	w := newWorld(t)
	arn := w.must("CreateOpenIDConnectProvider", "Url", "http://keycloak.internal/realms/main").one("OpenIDConnectProviderArn")
	if p := w.must("GetOpenIDConnectProvider", "OpenIDConnectProviderArn", arn); p.one("Url") != "http://keycloak.internal/realms/main" {
		t.Errorf("%+v", p.fields)
	}
	p, err := w.store.Providers.Get(iamtest.Operator, "keycloak.internal/realms/main")
	if err != nil || p.Issuer() != "http://keycloak.internal/realms/main" {
		t.Errorf("the issuer is %s (%v), want the provider's URL", p.Issuer(), err)
	}
}
