package declare

import (
	"archive/zip"
	"bytes"
	"slices"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/auth/iam/iamtest"
)

// zipped returns a zip archive in the format of `mc admin cluster iam export`.
func zipped(t testing.TB, files map[string]string) []byte {
	t.Helper()
	var b bytes.Buffer
	z := zip.NewWriter(&b)
	for name, text := range files {
		w, err := z.Create("iam-assets/" + name)
		if err == nil {
			_, err = w.Write([]byte(text))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if err := z.Close(); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

// minioFiles is a MinIO IAM export with one example of each case that the importer handles.
var minioFiles = map[string]string{
	"policies.json": `{
		"readonly":{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":["s3:GetBucketLocation","s3:GetObject"],"Resource":["arn:aws:s3:::*"]}]},
		"consoleAdmin":{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":["admin:*"]},{"Effect":"Allow","Action":["s3:*"],"Resource":["arn:aws:s3:::*"]}]},
		"writeonly":{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":["s3:PutObject"],"Resource":["arn:aws:s3:::*"]}]},
		"operators":{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":["admin:ServerTrace"]},{"Effect":"Allow","Action":["s3:ListBucket"],"Resource":["arn:aws:s3:::*"]}]},
		"not by ldap":{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":["s3:*"],"Resource":["arn:aws:s3:::*"]},{"Effect":"Deny","Action":["s3:*"],"Resource":["arn:aws:s3:::*"],"Condition":{"StringEquals":{"nobody:knows":"x"}}}]}}`,
	"users.json": `{"ann":{"secretKey":"secret-of-ann","status":"enabled"},"bob":{"secretKey":"secret-of-bob",` +
		`"status":"disabled"},"Carla Example":{"secretKey":"secret-of-carla","status":"enabled"},` +
		`"Erik":{"secretKey":"secret-of-erik","status":"enabled"}}`,
	"groups.json": `{"staff":{"version":1,"status":"enabled","members":["ann","bob"]},"resting":{"version":1,` +
		`"status":"disabled","members":["ann"]},"kept-out":{"status":"enabled","members":["Erik"]}}`,
	"user_mappings.json":  `{"ann":{"version":0,"policy":"readonly, operators"},"bob":{"version":0,"policy":"consoleAdmin"},"Carla Example":{"policy":"not by ldap"},"Erik":{"policy":"readonly"}}`,
	"group_mappings.json": `{"staff":{"policy":"readonly"},"resting":{"policy":"operators"},"kept-out":{"policy":"not by ldap"}}`,
	"svcaccts.json": `{
		"ANNSPLAIN":{"parent":"ann","secretKey":"secret-of-plain","sessionPolicy":null,"status":"off","expiration":"1970-01-01T00:00:00Z"},
		"ANNSLIMITED":{"parent":"ann","secretKey":"secret-of-limited","sessionPolicy":{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":["s3:GetObject"],"Resource":["arn:aws:s3:::b/*"]}]},"status":"on","expiration":"2031-02-03T04:05:06Z"},
		"BOBSPLAIN":{"parent":"bob","secretKey":"secret-of-bobs","sessionPolicy":null,"status":"on","expiration":"1970-01-01T00:00:00Z"},
		"ROOTS":{"parent":"minioadmin","secretKey":"secret-of-roots","status":"on","expiration":"1970-01-01T00:00:00Z"}}`,
	"stsuser_mappings.json": `{"uid=dora,dc=example":{"policy":"readwrite"}}`,
}

func TestMinIOIdentitiesAreImported(t *testing.T) {
	m, err := FromMinIOAsSeparateUsers(zipped(t, minioFiles), "")
	if err != nil {
		t.Fatal(err)
	}
	notes := strings.Join(m.Notes, "\n")
	for _, want := range []string{
		"policy operators does not allow these MinIO-specific actions after the import: admin:ServerTrace",
		"policy not by ldap cannot be imported, because it has an unsupported Deny statement: ",
		"user Carla Example was imported without policy not by ldap", "user Carla Example was renamed to Carla-Example", "user Carla-Example was imported without access key Carla Example: ",
		"the access keys of user Erik were deactivated", "group resting is disabled", "access key ANNSLIMITED, a service account of ann, was imported as the separate user ann-ANNSLIMITED",
		"skipped access key ROOTS: its parent minioadmin is not a user", "identity uid=dora,dc=example: attach its policies (readwrite)",
	} {
		if !strings.Contains(notes, want) {
			t.Errorf("no note contains %q:\n%s", want, notes)
		}
	}
	file, err := m.State.Encode("")
	if err != nil || strings.Contains(string(file)+notes, "secret-of") {
		t.Errorf("got the error %v, or the output contains a secret:\n%s\n%s", err, file, notes)
	}

	w := newWorld(t)
	w.env = m.Secrets
	w.apply(string(file), Options{})
	if again := w.apply(string(file), Options{}); len(again.Changes) > 0 {
		t.Errorf("the second time changed\n%s", lines(again))
	}
	users := map[string]*iam.User{}
	all, err := w.People.Users.All(iamtest.Operator)
	if err != nil {
		t.Fatal(err)
	}
	for _, u := range all {
		users[u.Name] = u
	}
	active := func(u *iam.User) (ids []string) {
		for _, k := range u.Keys {
			if !k.Inactive {
				ids = append(ids, k.ID)
			}
		}
		return ids
	}
	for name, want := range map[string][]string{"ann": {"ann"}, "bob": nil, "Erik": nil, "ann-ANNSLIMITED": {"ANNSLIMITED"}} {
		if u := users[name]; u == nil || !slices.Equal(active(u), want) {
			t.Errorf("%s has the active keys %v, want %v", name, active(u), want)
		}
	}
	if !w.People.HasSecret("ann", "secret-of-ann") || !w.People.HasSecret("ANNSPLAIN", "secret-of-plain") {
		t.Error("the secrets were not imported")
	}
	limits, err := w.People.Policies.Get(iamtest.Operator, "limits-of-ANNSLIMITED")
	if err != nil || users["ann-ANNSLIMITED"].Boundary != limits.ID || !strings.Contains(limits.Versions[0].Text, "2031-02-03T04:05:06Z") {
		t.Errorf("the service account is not limited by %+v (%v)", limits, err)
	}
	if _, err := w.People.Policies.Get(iamtest.Operator, "writeonly"); err == nil {
		t.Error("an unused built-in MinIO policy was imported")
	}
}

func TestKeyWithAnEmptyListOfStatementsDoesNotInherit(t *testing.T) {
	for policy, inherits := range map[string]bool{
		`null`:                            true,
		`{}`:                              true,
		`{"Version":"","Statement":null}`: true,
		`{"Statement":[]}`:                false,
		`{"Version":"","statement":[ ]}`:  false,
	} {
		file := zipped(t, map[string]string{
			"policies.json": `{}`,
			"users.json":    `{"ann":{"secretKey":"secret-of-ann","status":"enabled"}}`,
			"svcaccts.json": `{"PARKED":{"parent":"ann","secretKey":"secret-of-parked","status":"on","sessionPolicy":` + policy + `}}`,
		})
		for _, convert := range []func([]byte, string) (*Imported, error){FromMinIO, FromMinIOAsSeparateUsers} {
			m, err := convert(file, "")
			if err != nil {
				t.Fatal(err)
			}
			_, imported := m.Secrets[variable("PARKED")]
			reported := strings.Contains(strings.Join(m.Notes, "\n"), "skipped access key PARKED")
			if imported != inherits || reported == inherits {
				t.Errorf("%s: the key is imported: %t, want %t; the notes are %q", policy, imported, inherits, m.Notes)
			}
		}
		if !IsBlankMinIOPolicy([]byte(policy)) {
			t.Errorf("an edit with %s does not reset the policy", policy)
		}
	}
}

func TestRootKeysAreImportedIfRootIsNamed(t *testing.T) {
	m, err := FromMinIOAsSeparateUsers(zipped(t, minioFiles), "minioadmin")
	if err != nil {
		t.Fatal(err)
	}
	i := slices.IndexFunc(m.State.Operator.Users, func(u User) bool { return u.Name == "minioadmin-ROOTS" })
	if i < 0 || !slices.Equal(m.State.Operator.Users[i].Attached, []string{"AdministratorAccess"}) {
		t.Errorf("the users are %+v, want an administrator with AdministratorAccess", m.State.Operator.Users)
	}
}

func TestOtherZipsAreRejected(t *testing.T) {
	for name, c := range map[string]struct {
		file []byte
		want string
	}{
		"of something else": {zipped(t, map[string]string{"bucket.json": "{}"}), "not created by `mc admin cluster iam export`"},
		"damaged":           {[]byte("PK\x03\x04 and no more"), "cannot read the ZIP"},
		"with other JSON":   {zipped(t, map[string]string{"users.json": `{"ann":{"secretKey":["hunter2"]}}`}), "users.json in the ZIP file is not in MinIO's format"},
	} {
		_, err := FromMinIO(c.file, "")
		if err == nil || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: %v, want %q", name, err, c.want)
		}
	}
}

// encodeAndParse writes an import as a state file, with its notes as the header, and parses the file.
func encodeAndParse(t *testing.T, m *Imported) ([]byte, *State) {
	t.Helper()
	file, err := m.State.Encode(strings.Join(m.Notes, "\n"))
	if err != nil {
		t.Fatal(err)
	}
	state, err := Parse(file)
	if err != nil {
		t.Fatalf("the converted file is invalid: %v\n%s", err, file)
	}
	return file, state
}

func TestIrregularMinIOExportsCanBeApplied(t *testing.T) {
	const allow = `{"Statement":[{"Effect":"Allow","Action":["s3:GetObject"],"Resource":["arn:aws:s3:::*"]}]}`
	const ann = `"ann":{"secretKey":"secret-of-ann"}`
	for _, c := range []struct{ name, member, content, want string }{
		{"policy without a name", "policies.json", `{"":` + allow + `}`, "a policy without a name was imported as unnamed\n"},
		{"user without a name", "users.json", `{"":{},` + ann + `}`, "a user without a name was imported as unnamed\n"},
		{"group without a name", "groups.json", `{"":{"members":["ann"]}}`, "groups: [unnamed]"},
		{"policy attached twice", "user_mappings.json", `{"ann":{"policy":"read, read"}}`, "policies: [read]"},
		{"service account with the ID of a user", "svcaccts.json", `{"ann":{"parent":"ann","secretKey":"another-secret"}}`,
			"skipped access key ann of a service account: a user has the same access key"},
		{"control character in a name", "groups.json", `{"a\u001bb":{}}`, `group a\u001bb was renamed to a-b`},
	} {
		t.Run(c.name, func(t *testing.T) {
			files := map[string]string{"policies.json": `{"read":` + allow + `}`, "users.json": `{` + ann + `}`}
			files[c.member] = c.content
			m, err := FromMinIO(zipped(t, files), "")
			if err != nil {
				t.Fatal(err)
			}
			file, _ := encodeAndParse(t, m)
			if !strings.Contains(string(file), c.want) {
				t.Errorf("the file does not contain %q:\n%s", c.want, file)
			}
			w := newWorld(t)
			w.env = m.Secrets
			w.apply(string(file), Options{})
			if !w.People.HasSecret("ann", "secret-of-ann") {
				t.Error("user ann does not have the secret key from users.json")
			}
		})
	}
}

func TestMinIONamesCannotEndAComment(t *testing.T) {
	for _, lineBreak := range []string{`\n`, `\r`, `\u0085`, `\u2028`, `\u2029`} {
		id := lineBreak + "alias: added #"
		m, err := FromMinIO(zipped(t, map[string]string{"svcaccts.json": `{"` + id + `":{"parent":"ann"}}`}), "")
		if err != nil {
			t.Fatal(err)
		}
		if file, state := encodeAndParse(t, m); state.Operator.Alias != nil {
			t.Errorf("the access key ID %s added a setting to the file %q", id, file)
		}
	}
}

func FuzzFromMinIO(f *testing.F) {
	f.Add(minioFiles["policies.json"], minioFiles["users.json"], minioFiles["svcaccts.json"], minioFiles["groups.json"], minioFiles["user_mappings.json"])
	f.Add(`{"p":{"Statement":{"Effect":"Deny","Action":"admin:*"}}}`, `{"a/b":{},"a-b":{}}`, `{"x":{"parent":"a/b","sessionPolicy":[]}}`,
		`{"g":{"members":["a/b"]}}`, `{"a/b":{"policy":"p"},"g":{"policy":"p,p"}}`)
	f.Add(`{"":{"Statement":{"":""}}}`, `{"":{}}`, `{"key":{"parent":"root","secretKey":"secret-of-key","description":"one\n\ttwo\n"}}`, `{"":{}}`, "")
	f.Fuzz(func(t *testing.T, policies, users, accounts, groups, mappings string) {
		file := zipped(t, map[string]string{"policies.json": policies, "users.json": users, "svcaccts.json": accounts,
			"groups.json": groups, "user_mappings.json": mappings, "group_mappings.json": mappings})
		for _, separate := range []bool{false, true} {
			if m, err := fromMinIO(file, "root", minioOptions{separate: separate}); err == nil {
				encodeAndParse(t, m)
			}
		}
	})
}
