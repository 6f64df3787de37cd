package declare

import (
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
)

func (w *world) exportComplete() string {
	w.t.Helper()
	file, err := w.ExportComplete(w.t.Context())
	if err != nil {
		w.t.Fatal(err)
	}
	return string(file)
}

// applyAndPrune applies a file, and removes all items that a dry run lists.
func (w *world) applyAndPrune(file string) *Report {
	w.t.Helper()
	var remove []string
	for _, x := range w.apply(file, Options{DryRun: true, Prune: true}).Removals {
		remove = append(remove, x.Thing)
	}
	return w.apply(file, Options{Remove: remove})
}

// bareState has one item of each kind, without any optional setting.
const bareState = `
policies: {p: {document: &deny {Version: 2012-10-17, Statement: {Effect: Deny, Action: '*', Resource: '*'}}}}
groups: {g: {}}
users: {u: {}}
roles: {r: {trust: {Version: 2012-10-17, Statement: {Effect: Deny, Principal: '*', Action: 'sts:AssumeRole'}}}}
oidc-providers: {'https://id.example.net': {}}
buckets: {all: {region: eu-west-1}, logs: {region: eu-west-1}, warehouse: {}}
accounts: {tenant: {}}
`

func TestCompleteExportDeclaresEveryField(t *testing.T) {
	undeclared := []string{
		// The test store has no account limits and remotes. Package server tests them.
		"Remotes", "Operator.Limits", "Accounts.Limits",
		// These fields do not exist in the file.
		"Operator.Closed", "Operator.Keys", "Operator.Groups.Grants.Boundary",
		// These fields cannot be changed or removed.
		"Operator.Policies.Path", "Operator.Policies.Description", "Operator.Roles.Path", "Operator.Buckets.Region", "Operator.Buckets.Versioning",
		// This field requires lifecycle rules.
		"Operator.Buckets.TransitionMinimumSize",
	}
	var visit func(path string, v reflect.Value)
	visit = func(path string, v reflect.Value) {
		switch v.Kind() {
		case reflect.Pointer, reflect.Slice:
			if v.IsNil() && !slices.Contains(undeclared, path) {
				t.Errorf("a complete export does not declare %s: add it to declareAbsent", path)
			}
			for i := 0; v.Kind() == reflect.Slice && i < v.Len(); i++ {
				visit(path, v.Index(i))
			}
		case reflect.Struct:
			for field, value := range v.Fields() {
				if field.IsExported() {
					visit(strings.TrimPrefix(path+"."+field.Name, "."), value)
				}
			}
		}
	}
	w := newWorld(t)
	w.apply(bareState, Options{})
	file := w.exportComplete()
	visit("", reflect.ValueOf(*parsed(t, []byte(file))))
	if r := w.applyAndPrune(file); len(r.Changes)+len(r.Notes) > 0 {
		t.Errorf("the export changed its own store:\n%s%q", lines(r), r.Notes)
	}
}

func TestCompleteExportUndoesLaterChanges(t *testing.T) {
	w := newWorld(t)
	w.apply(bareState, Options{})
	saved := w.exportComplete()
	before := w.export()

	w.apply(strings.NewReplacer("    undo-window: 30\n", "", "    undo-window-strict: true\n", "").Replace(everySetting), Options{})
	w.apply(`
alias: other
quota: 1KiB
public-access-block: all
password-policy: {min-length: 100}
policies:
  p: {tags: {a: b}, document: &allow {Version: 2012-10-17, Statement: {Effect: Allow, Action: '*', Resource: '*'}}}
  added: {document: *allow}
groups:
  g: {path: /x/, disabled: true, policies: [added], inline: {i: *allow}}
  added: {policies: [added]}
users:
  u: {path: /x/, disabled: true, tags: {a: b}, groups: [g, added], policies: [added], inline: {i: *allow}, boundary: added,
      keys: {AKIAADDED00000000001: 'env:BUILD_SECRET'}}
  added: {policies: [added], keys: {AKIAADDED00000000002: 'env:BUILD_SECRET'}}
roles:
  r: {description: changed, tags: {a: b}, policies: [added], inline: {i: *allow}, boundary: added}
  added: {trust: {Version: 2012-10-17, Statement: {Effect: Allow, Principal: {AWS: '{account}'}, Action: 'sts:AssumeRole'}}}
oidc-providers:
  'https://id.example.net': {clients: [added], tags: {a: b}}
  'https://added.example.net': {}
buckets: {added: {}}
accounts:
  tenant: {closed: true, keys: {AKIAADDED00000000003: 'env:BUILD_SECRET'}, users: {added: {}}}
  added: {}
`, Options{})

	w.applyAndPrune(saved)
	if again := w.applyAndPrune(saved); len(again.Changes) > 0 {
		t.Errorf("the second run changed\n%s", lines(again))
	}
	// The export does not undo these changes.
	expected := newWorld(t)
	expected.apply(before, Options{})
	expected.apply(`
buckets: {all: {versioning: enabled, mfa-delete: disabled, accelerate: suspended, object-lock: {ObjectLockEnabled: Enabled}}}
users: {u: {disabled: true}}
accounts: {added: {closed: true}}
`, Options{})
	if got, want := w.export(), expected.export(); got != want {
		t.Errorf("the state is\n%s\nwant\n%s", got, want)
	}
}

func TestCompleteExportKeepsRevocations(t *testing.T) {
	const (
		active = `
users: {ann: {disabled: false, keys: {AKIABUILD00000000001: {secret: 'env:BUILD_SECRET', inactive: false}}}}
accounts: {tenant: {keys: {AKIABUILD00000000002: {secret: 'env:BUILD_SECRET', inactive: false}}}}
`
		revocations = 3
	)
	w := newWorld(t)
	w.apply(active, Options{})
	saved := w.exportComplete()
	before := w.export()
	w.apply(strings.ReplaceAll(active, "false", "true"), Options{})
	revoked := w.export()

	if r := w.applyAndPrune(saved); len(r.Revoked) != revocations || w.export() != revoked {
		t.Errorf("the export reports the revocations %q, and the state is\n%s", r.Revoked, w.export())
	}
	w.apply(active, Options{})
	if w.export() != before {
		t.Errorf("after an ordinary file, the state is\n%s", w.export())
	}
}

func TestOnlyACompleteFilePrunesAccountsAndNewSecrets(t *testing.T) {
	const (
		key  = "AKIABUILD00000000001"
		file = "accounts: {}\nusers: {ann: {keys: {" + key + ": 'env:UNSET'}}}\n"
	)
	w := newWorld(t)
	w.apply("accounts: {other: {}}\n"+strings.NewReplacer("accounts: {}\n", "", "UNSET", "BUILD_SECRET").Replace(file), Options{})
	login := map[string][]string{"UserName": {"ann"}, "Password": {"A long passw0rd"}}
	if _, err := w.IAM.Inside(t.Context(), w.People.Operator(), "CreateLoginProfile", login); err != nil {
		t.Fatal(err)
	}
	asOf := func(d time.Duration) string {
		return "complete-as-of: " + time.Now().Add(d).Format(time.RFC3339) + "\n"
	}
	removals := func(file string) (list []string) {
		for _, x := range w.apply(file, Options{DryRun: true, Prune: true}).Removals {
			list = append(list, x.Thing)
		}
		return list
	}
	if got := removals(file); got != nil {
		t.Errorf("an ordinary file prunes %q", got)
	}
	if got, want := removals(asOf(time.Hour)+file), []string{"access to account other"}; !slices.Equal(got, want) {
		t.Errorf("a file that is newer than the secrets prunes %q, want %q", got, want)
	}

	older := asOf(-time.Hour) + file
	want := []string{
		"access to account other",
		"user ann, password set after the export",
		"user ann, access key " + key + " with a secret set after the export",
	}
	if got := removals(older); !slices.Equal(got, want) {
		t.Errorf("a file that is older than the secrets prunes %q, want %q", got, want)
	}
	if got := removals(strings.Replace(older, "UNSET", "BUILD_SECRET", 1)); slices.Contains(got, want[2]) {
		t.Errorf("a key whose secret the file supplies is pruned: %q", got)
	}
	if r, err := w.Apply(t.Context(), parsed(t, []byte(older)), Options{Secrets: SecretsIn(nil)}); err != nil || r.Failed != 1 {
		t.Errorf("without pruning, the replaced secret is not reported: %v\n%s", err, lines(r))
	}
	w.applyAndPrune(older)
	if u, err := w.People.Users.Get(w.People.Operator().ID, "ann"); err != nil || u.Login != nil || len(u.Keys) > 0 {
		t.Errorf("user ann = %+v, %v; want no password and no keys", u, err)
	}
}

func TestCompleteExportMakesAKeptBucketPrivate(t *testing.T) {
	const added = `
buckets:
  added:
    public-access-block: none
    ownership: ObjectWriter
    acl: public-read-write
    policy: {Version: 2012-10-17, Statement: {Effect: Allow, Principal: '*', Action: 's3:*', Resource: 'arn:aws:s3:::added/*'}}
`
	w := newWorld(t)
	saved := w.exportComplete()
	w.apply("buckets: {added: {ownership: ObjectWriter}}", Options{})
	private := w.export()
	w.shelf.full["added"] = true

	// The second item is what a dry run lists if the bucket gets its first object afterward.
	for _, confirmed := range []string{"bucket added, its grants and public access", "bucket added"} {
		w.apply(added, Options{})
		public := w.export()
		w.applyAndPrune("buckets: {}")
		if r := w.apply(saved, Options{Prune: true}); len(r.Removals) != 2 || w.export() != public {
			t.Errorf("before the confirmation, the removals are %v, and the state is\n%s", r.Removals, w.export())
		}

		r := w.apply(saved, Options{Remove: []string{confirmed}})
		if got := w.export(); got != private || len(r.Notes) != 1 {
			t.Errorf("after removing %q, the notes are %q, and the state is\n%s\nwant\n%s", confirmed, r.Notes, got, private)
		}
		if again := w.applyAndPrune(saved); len(again.Changes)+len(again.Notes) > 0 {
			t.Errorf("the second run changed\n%s%q", lines(again), again.Notes)
		}
	}
}

func TestPruningKeepsTheDenialsOfAKeptBucket(t *testing.T) {
	const added = `
users: {intruder: {}}
buckets:
  added:
    public-access-block: none
    policy:
      Version: 2012-10-17
      Statement:
        - {Effect: Allow, Principal: '*', Action: 's3:PutObject', Resource: 'arn:aws:s3:::added/*'}
        - {Effect: Deny, Principal: {AWS: 'arn:aws:iam::{account}:user/NAME'}, Action: 's3:GetObject', Resource: 'arn:aws:s3:::added/*'}
`
	for _, user := range []string{"ann", "intruder"} { // The same run deletes the intruder.
		w := newWorld(t)
		w.apply("users: {ann: {}}", Options{})
		saved := w.exportComplete()
		w.apply(strings.Replace(added, "NAME", user, 1), Options{})
		w.shelf.full["added"] = true

		w.applyAndPrune(saved)
		if got := w.export(); !strings.Contains(got, "s3:GetObject") || strings.Contains(got, "Allow") {
			t.Errorf("%s: want only the Deny, got\n%s", user, got)
		}
		if again := w.applyAndPrune(saved); len(again.Changes) > 0 {
			t.Errorf("%s: the second run changed\n%s", user, lines(again))
		}
	}
}

func TestInvalidDeploymentFieldsAreRejected(t *testing.T) {
	for file, want := range map[string]string{
		"complete-as-of: yesterday":                    "must be a time",
		"remotes: {dr: {url: 'https://dr.example'}}":   "needs a url and an access-key",
		"remotes: {dr: {url: u, grants: {tenant: }}}":  "has no value",
		"account-limits: 5":                            "must be a mapping",
		"account-limits: {buckets: 0}":                 "must be a number",
		"accounts: {tenant: {remotes: {}}}":            "unknown field",
		"accounts: {tenant: {complete-as-of: always}}": "unknown field",
	} {
		if _, err := Parse([]byte(file)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want an error with %q", file, err, want)
		}
	}
}
