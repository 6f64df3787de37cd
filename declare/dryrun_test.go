package declare

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/auth/iam/iamtest"
)

// try applies a file and allows changes to fail.
func (w *world) try(file string, o Options) *Report {
	w.t.Helper()
	o.Secrets = SecretsIn(w.env)
	r, err := w.Apply(w.t.Context(), parsed(w.t, []byte(file)), o)
	if err != nil {
		w.t.Fatalf("%v\n%s", err, lines(r))
	}
	return r
}

// elevenGroups declares the user ann, with an access key, in one group more than IAM allows.
func elevenGroups() string {
	var names []string
	for i := range 11 {
		names = append(names, fmt.Sprint("g", i))
	}
	return fmt.Sprintf("groups: {%s: {}}\nusers: {ann: {groups: [%s], keys: {ANNSKEY: 'env:BUILD_SECRET'}}}",
		strings.Join(names, ": {}, "), strings.Join(names, ", "))
}

func TestDryRunFailsWhereTheRealRunFails(t *testing.T) {
	const allow = "{document: {Version: 2012-10-17, Statement: {Effect: Allow, Action: 's3:GetObject', Resource: '*'}}}"
	for name, file := range map[string]string{
		"public policy":       `buckets: {site: {policy: {Version: 2012-10-17, Statement: {Effect: Allow, Principal: "*", Action: "s3:GetObject", Resource: "arn:aws:s3:::site/*"}}}}`,
		"rule without filter": "buckets: {logs: {lifecycle: [{Expiration: {Days: 7}, ID: old, Status: Enabled}]}}",
		"eleven groups":       elevenGroups(),
		"long account name":   "accounts: {" + strings.Repeat("x", 51) + ": {}}",
		"escape in a name":    `accounts: {"a\e[2Jb": {}}`,
		"space after a name":  `accounts: {"research ": {}}`,
		"missing group":       "users: {ann: {groups: [nowhere]}}",
		"third key":           "users: {ann: {keys: {KEY1: 'env:BUILD_SECRET', KEY2: 'env:BUILD_SECRET', KEY3: 'env:BUILD_SECRET'}}}",
		"unknown principal":   `roles: {r: {trust: {Version: 2012-10-17, Statement: {Effect: Allow, Principal: {AWS: "arn:aws:iam::{account}:user/x"}, Action: "sts:AssumeRole"}}}}`,
		"lock, no versioning": "buckets: {vault: {object-lock: {ObjectLockEnabled: Enabled}}}",
		"missing log bucket":  "buckets: {site: {logging: {LoggingEnabled: {TargetBucket: nowhere}}}}",
		"attached policy":     "policies: {}",
	} {
		w := newWorld(t)
		w.apply("policies: {used: "+allow+"}\nusers: {bob: {policies: [used]}}", Options{})
		before, remove := w.export(), []string{"policy used"}
		dry := w.try(file, Options{DryRun: true, Remove: remove})
		if w.export() != before {
			t.Errorf("%s: the dry run changed the store", name)
		}
		if done := w.try(file, Options{Remove: remove}); done.Failed == 0 || lines(dry) != lines(done) {
			t.Errorf("%s: the dry run reported\n%sand the real run, which must fail, reported\n%s", name, lines(dry), lines(done))
		}
	}
}

func TestKeysWaitForTheirUsersRestrictions(t *testing.T) {
	const user = "\nusers: {ann: {%s, keys: {ANNSKEY: 'env:BUILD_SECRET'}}}"
	const unusable = "{path: bad, document: {Version: 2012-10-17, Statement: {Effect: Deny, Action: 's3:*', Resource: '*'}}}"
	for name, file := range map[string]string{
		"a group too many":        elevenGroups(),
		"a policy of the group":   "groups: {g: {policies: [missing]}}" + fmt.Sprintf(user, "groups: [g]"),
		"a policy named as AWS's": "policies: {AdministratorAccess: " + unusable + "}" + fmt.Sprintf(user, "policies: [AdministratorAccess]"),
	} {
		w := newWorld(t)
		r := w.try(file, Options{})
		ann, err := w.People.Users.Get(iamtest.Operator, "ann")
		if err != nil || len(ann.Keys) > 0 || len(ann.Attached) > 0 {
			t.Errorf("%s failed, and ann is %+v (%v)\n%s", name, ann, err, lines(r))
		}
	}
}
