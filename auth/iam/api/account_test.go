package api

import (
	"slices"
	"testing"
)

func TestAccountAliases(t *testing.T) {
	w := newWorld(t)
	other := w.account("other")
	aliases := func(who string, want ...string) {
		t.Helper()
		sender := root
		if who == "other" {
			sender = other
		}
		if got := w.as(sender, "ListAccountAliases").all("AccountAliases.member"); !slices.Equal(got, want) {
			t.Errorf("%s has the aliases %q, want %q", who, got, want)
		}
	}
	aliases("root")
	w.must("CreateAccountAlias", "AccountAlias", "acme")
	w.as(other, "CreateAccountAlias", "AccountAlias", "acme").refused("EntityAlreadyExists", "another account's alias")
	w.as(other, "DeleteAccountAlias", "AccountAlias", "acme").refused("NoSuchEntity", "another account's alias")
	w.as(root, "CreateAccountAlias", "AccountAlias", other.Account).refused("InvalidInput", "the id of an account")
	aliases("root", "acme")
	aliases("other")
	w.must("CreateAccountAlias", "AccountAlias", "acme-2")
	aliases("root", "acme-2")
	w.must("DeleteAccountAlias", "AccountAlias", "acme-2")
	aliases("root")
}

func TestAccountSummary(t *testing.T) {
	w := newWorld(t)
	w.make("User", "ann")
	w.make("User", "bob")
	w.make("Group", "dev")
	got := w.must("GetAccountSummary")
	names, values := got.all("SummaryMap.entry.key"), got.all("SummaryMap.entry.value")
	for name, want := range map[string]string{"Users": "2", "Groups": "1", "Roles": "0", "AccessKeysPerUserQuota": "2", "UsersQuota": "5000", "AccountAccessKeysPresent": "1"} {
		if i := slices.Index(names, name); i < 0 || values[i] != want {
			t.Errorf("%s: want %s in %+v", name, want, got.fields)
		}
	}
	w.as(w.user("ann"), "GetAccountSummary").refused("AccessDenied", "a user without rights")
}

func TestUnsupportedCredentialTypesAreListedAsEmpty(t *testing.T) {
	w := newWorld(t)
	w.make("User", "ann")
	for ask, list := range map[string]string{"ListMFADevices": "MFADevices", "ListSSHPublicKeys": "SSHPublicKeys", "ListSigningCertificates": "Certificates",
		"ListServiceSpecificCredentials": "ServiceSpecificCredentials"} {
		if got := w.must(ask, "UserName", "ann"); !got.has(list) || got.has(list+".member") {
			t.Errorf("%s returned %+v, want an empty list", ask, got.fields)
		}
		w.must(ask)
		w.as(root, ask, "UserName", "nobody").refused("NoSuchEntity", ask)
		w.as(w.user("ann"), ask).refused("AccessDenied", ask)
	}
	if got := w.must("ListVirtualMFADevices", "AssignmentStatus", "Assigned"); !got.has("VirtualMFADevices") || got.has("VirtualMFADevices.member") {
		t.Errorf("ListVirtualMFADevices returned %+v, want an empty list", got.fields)
	}
	w.as(root, "ListServiceSpecificCredentials", "UserName", "ann", "ServiceName", "s3.amazonaws.com").refused("NoSuchEntity", "a service without credentials")
}
