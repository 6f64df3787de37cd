package declare

import (
	"context"
	"errors"
	"strings"
	"testing"
)

const (
	validPolicy = "policies: {limits: {document: {Version: 2012-10-17, Statement: {Effect: Allow, Action: 's3:*', Resource: '*'}}}}"
	// failingPolicy names an account that does not exist.
	failingPolicy = "policies: {limits: {document: {Version: 2012-10-17, Statement: {Effect: Allow, Action: 's3:*', Resource: 'arn:aws:iam::{account missing}:root'}}}}"
	rootTrust     = "trust: {Version: 2012-10-17, Statement: {Effect: Allow, Action: 'sts:AssumeRole', Principal: {AWS: 'arn:aws:iam::{account}:root'}}}"
)

func TestFailedPolicyUpdateWithholdsActivation(t *testing.T) {
	for name, c := range map[string]struct {
		stored, declared string
		change, refusal  string // If refusal is empty, the change must be made despite the failure.
	}{
		"user": {"users: {ann: {disabled: true, policies: [limits]}}", "users: {ann: {disabled: false}}",
			"user ann: enable", "the user stays disabled"},
		"group": {"groups: {staff: {disabled: true, policies: [limits]}}", "groups: {staff: {disabled: false}}",
			"group staff: enable", "the group stays disabled"},
		"new role":               {"", "roles: {ci: {policies: [limits], " + rootTrust + "}}", "role ci: set the trust policy", "the role cannot be assumed"},
		"new role with boundary": {"", "roles: {ci: {boundary: limits, " + rootTrust + "}}", "role ci: set the trust policy", "the role cannot be assumed"},
		"account":                {"closed: true", "closed: false", "account lab: open", "the account stays closed"},

		"unrelated group": {"groups: {staff: {disabled: true}}", "groups: {staff: {disabled: false}}", "group staff: enable", ""},
		"unrelated role":  {"", "roles: {ci: {" + rootTrust + "}}", "role ci: set the trust policy", ""},
		"disabling":       {"users: {ann: {policies: [limits]}}", "users: {ann: {disabled: true}}", "user ann: disable", ""},
		"revoking trust": {"roles: {ci: {policies: [limits], " + rootTrust + "}}", "roles: {ci: {" + strings.Replace(rootTrust, "Allow", "Deny", 1) + "}}",
			"role ci: set the trust policy", ""},
	} {
		t.Run(name, func(t *testing.T) {
			file := func(policy, rest string) string { return "accounts: {lab: {" + policy + ", " + rest + "}}" }
			w, withheld := newWorld(t), c.refusal != ""
			w.apply(file(validPolicy, c.stored), Options{})
			dry := lines(w.try(file(failingPolicy, c.declared), Options{DryRun: true}))
			got := lines(w.try(file(failingPolicy, c.declared), Options{}))
			if strings.Contains(got, c.change+"\n") == withheld || !strings.Contains(got, c.refusal) {
				t.Errorf("want %q withheld = %t, and the message %q; got\n%s", c.change, withheld, c.refusal, got)
			}
			if dry != got {
				t.Errorf("the dry run reported\n%swant\n%s", dry, got)
			}
			w.try(file(failingPolicy, c.declared), Options{}) // A retry must withhold the change too.
			if got := lines(w.apply(file(validPolicy, c.declared), Options{})); strings.Contains(got, c.change+"\n") != withheld {
				t.Errorf("with the corrected file, want %q made = %t; got\n%s", c.change, withheld, got)
			}
		})
	}
}

func TestOnlyItsOwnIAMFailuresKeepAnAccountClosed(t *testing.T) {
	for name, c := range map[string]struct {
		lab, others string
		opens       bool
	}{
		"user":  {lab: "users: {ann: {policies: [missing]}}"},
		"group": {lab: "groups: {staff: {policies: [missing]}}"},
		"role":  {lab: "roles: {ci: {policies: [missing], " + rootTrust + "}}"},

		"similar names": {others: "Lab: {" + failingPolicy + "}, lab2: {" + failingPolicy + "}", opens: true},
		"bucket": {opens: true, lab: validPolicy + ", groups: {staff: {policies: [limits]}}, roles: {ci: {" + rootTrust + "}}, " +
			"users: {ann: {groups: [staff], boundary: limits, keys: {KEY1: 'env:BUILD_SECRET'}}}, " +
			"buckets: {photos: {notifications: {QueueConfigurations: [{Id: new, QueueArn: 'arn:aws:sqs:us-east-1:{account}:missing', Events: ['s3:ObjectCreated:*']}]}}}"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.apply("accounts: {lab: {closed: true}}", Options{})
			r := w.try("accounts: {lab: {closed: false, "+c.lab+"}, "+c.others+"}", Options{})
			if r.Failed == 0 || strings.Contains(lines(r), "account lab: open\n") != c.opens {
				t.Errorf("want a failure, and the account opened = %t; got\n%s", c.opens, lines(r))
			}
		})
	}
}

func TestFailureDoesNotAffectAnAccountWithASimilarName(t *testing.T) {
	w := newWorld(t)
	r := w.try("accounts: {Lab: {users: {ann: {policies: [missing]}}}, "+
		"lab: {users: {ann: {keys: {KEY1: 'env:BUILD_SECRET'}}}}}", Options{})
	if r.Failed != 1 || !w.People.HasSecret("KEY1", "a-secret-of-the-build") {
		t.Errorf("want only the failure in the account Lab; got\n%s", lines(r))
	}
}

func TestApplyReturnsEachRefreshError(t *testing.T) {
	state := parsed(t, []byte(failingPolicy+"\ngroups: {staff: {}}\nusers: {ann: {keys: {KEY1: 'env:BUILD_SECRET'}}}"))
	unavailable := errors.New("the store is unavailable")
	for failing := 1; failing < 100; failing++ {
		w, calls := newWorld(t), 0
		w.Refresh = func(ctx context.Context) error {
			if calls++; calls == failing {
				return unavailable
			}
			return w.docs.Refresh(ctx)
		}
		_, err := w.Apply(t.Context(), state, Options{Secrets: SecretsIn(w.env)})
		if calls < failing {
			return
		}
		if !errors.Is(err, unavailable) {
			t.Errorf("refresh %d failed, but Apply returned %v", failing, err)
		}
	}
}
