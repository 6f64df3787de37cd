package declare

import (
	"archive/zip"
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/policy"
)

// Imported is the result of converting the ZIP that `mc admin cluster iam export` writes.
type Imported struct {
	State   *State
	Secrets map[Reference]config.Secret // Secrets of the access keys in State.
	Notes   []string                    // Items that were skipped or changed.

	losses         []string // The Notes about items that were skipped or deactivated.
	untranslatable []string // Local names of the policies that could not be translated.
}

// MinIOSiteReplicator is the access key of the service account that MinIO's site replication uses.
// It is never imported, because every other site knows its secret.
const MinIOSiteReplicator = "site-replicator-0"

// IsZip reports whether a file is a ZIP archive rather than a state file.
func IsZip(file []byte) bool { return bytes.HasPrefix(file, []byte("PK\x03\x04")) }

// maxMember limits the size in bytes of each file in the ZIP.
const maxMember = 64 << 20

// These types decode the files in the ZIP. They omit the fields that the import does not use.
type (
	minioUser struct {
		Secret string `json:"secretKey"`
		Status string `json:"status"` // enabled or disabled
	}
	minioGroup struct {
		Status  string   `json:"status"` // enabled or disabled
		Members []string `json:"members"`
	}
	minioMapping struct {
		Policy string `json:"policy"` // Comma-separated policy names.
	}
	minioAccount struct {
		Parent  string          `json:"parent"`
		Secret  string          `json:"secretKey"`
		Policy  json.RawMessage `json:"sessionPolicy"`
		Claims  map[string]any  `json:"claims"`
		Status  string          `json:"status"`     // on or off
		Expires *time.Time      `json:"expiration"` // nil if unknown; in 1970 or earlier if the account does not expire

		Name        string `json:"name"`
		Description string `json:"description"`
	}
)

func (a minioAccount) hasExpiry() bool { return a.Expires != nil && a.Expires.Year() > 1970 }

// minioExport is the content of the zip.
type minioExport struct {
	policies map[string]json.RawMessage
	users    map[string]minioUser
	groups   map[string]minioGroup
	accounts map[string]minioAccount
	ofUser   map[string]minioMapping
	ofGroup  map[string]minioMapping
	ofOthers map[string]minioMapping // Identities from LDAP or OpenID Connect.
}

// minio converts the content of the zip to a state.
type minio struct {
	Imported
	minioExport
	minioOptions

	renamed []string        // users on MinIO whose keys belong to a user with another name here
	names   map[string]bool // Assigned names, as the kind followed by the lowercase name.
	// Local policy names by MinIO name; empty if the policy was not imported.
	made    map[string]string
	grouped map[string]string // Local group names by MinIO name.

	// byTag contains the policies that depend on the user's name, and apply to a user with another
	// name here. tagged contains the original names of the users with such a policy.
	byTag, tagged map[string]bool

	// If a policy with a Deny cannot be imported, its users would gain access. Their access keys
	// are therefore deactivated.
	denied       map[string]bool // Policies with a Deny that were not imported.
	deniedGroups map[string]bool // Groups that had such a policy.
	off          map[string]bool // Users whose keys are inactive.
}

// minioOptions selects how an export is converted.
type minioOptions struct {
	// separate imports a restricted service account as a separate user, and expresses a disabled
	// status through keys and policies.
	separate bool
	// taken, if set, reports whether the name of a user, group or policy belongs to an unrelated
	// entity. text is the translation of a policy.
	taken func(kind, name, text string) bool
	// expiries holds the expiry times that the export omits, by access key.
	expiries map[string]time.Time
	// silo is MinIOSource.Silo.
	silo bool
}

// FromMinIO converts a MinIO export. If root is the name of MinIO's root user, its service accounts
// are imported as those of a user with full access. If root is empty, they are skipped.
func FromMinIO(file []byte, root string) (*Imported, error) {
	return fromMinIO(file, root, minioOptions{})
}

// FromMinIOAsSeparateUsers is like FromMinIO, for a cluster that does not support service accounts
// or was imported before it did. A service account with restrictions becomes a separate user.
func FromMinIOAsSeparateUsers(file []byte, root string) (*Imported, error) {
	return fromMinIO(file, root, minioOptions{separate: true})
}

func fromMinIO(file []byte, root string, o minioOptions) (*Imported, error) {
	// The first pass finds the users whose name changes. If their policies depend on the name, the
	// second pass translates these policies to use a tag.
	first := newMinIO(o)
	if err := first.read(file); err != nil {
		return nil, err
	}
	if first.convertAll(root); len(first.renamed) == 0 {
		return &first.Imported, nil
	}
	m := newMinIO(o)
	m.minioExport = first.minioExport
	for _, user := range first.renamed {
		for _, name := range m.policiesOf(user) {
			m.byTag[name] = mentionsUsername(string(m.policies[name]))
		}
	}
	for user := range m.users {
		m.tagged[user] = slices.ContainsFunc(m.policiesOf(user), func(name string) bool { return m.byTag[name] })
	}
	m.convertAll(root)
	return &m.Imported, nil
}

func newMinIO(o minioOptions) *minio {
	return &minio{
		minioOptions: o,
		Imported:     Imported{State: &State{}, Secrets: map[Reference]config.Secret{}},
		names:        map[string]bool{}, made: map[string]string{}, grouped: map[string]string{},
		denied: map[string]bool{}, deniedGroups: map[string]bool{}, off: map[string]bool{},
		byTag: map[string]bool{}, tagged: map[string]bool{},
	}
}

// policiesOf returns the names of a user's policies on MinIO, including those of its groups.
func (m *minio) policiesOf(user string) []string {
	names := m.ofUser[user].names()
	for name, g := range m.groups {
		if slices.Contains(g.Members, user) {
			names = append(names, m.ofGroup[name].names()...)
		}
	}
	return names
}

func (of minioMapping) names() (names []string) {
	for name := range strings.SplitSeq(of.Policy, ",") {
		if name = strings.TrimSpace(name); name != "" && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// convertAll fills m.Imported.
func (m *minio) convertAll(root string) {
	for _, name := range slices.Sorted(maps.Keys(m.groups)) {
		m.group(name)
	}
	users := map[string]int{} // Index in the state, by MinIO name.
	for i, name := range slices.Sorted(maps.Keys(m.users)) {
		users[name] = i
		m.user(name)
	}
	for _, id := range slices.Sorted(maps.Keys(m.accounts)) {
		if id == MinIOSiteReplicator {
			m.noteLoss("skipped access key %s: all sites of MinIO's site replication share this key", id)
			continue
		}
		if _, isUser := m.users[id]; isUser {
			m.noteLoss("skipped access key %s of a service account: a user has the same access key", id)
			continue
		}
		a := m.accounts[id]
		if _, ok := users[a.Parent]; !ok && a.Parent == root && root != "" && !m.separate {
			users[root] = len(m.State.Operator.Users)
			m.rootUser(root)
		}
		if i, ok := users[a.Parent]; ok && !m.separate {
			m.serviceAccount(id, &m.State.Operator.Users[i], m.off[a.Parent])
		} else if ok {
			m.account(id, &m.State.Operator.Users[i], m.off[a.Parent])
		} else if a.Parent == root && root != "" {
			m.account(id, nil, false)
		} else {
			m.noteLoss("skipped access key %s: its parent %s is not a user in the export; "+
				"if the parent is MinIO's root user, specify it with --minio-root", id, a.Parent)
		}
	}
	if slices.ContainsFunc(slices.Collect(maps.Values(m.accounts)), func(a minioAccount) bool { return a.Expires == nil }) {
		m.note("the export omits the expiry time of service accounts, so they no longer expire: " +
			"compare them with MinIO's, and set the times with `mc admin user svcacct edit --expiry`")
	}
	for _, name := range slices.Sorted(maps.Keys(m.ofOthers)) {
		m.noteLoss("skipped the LDAP or OpenID Connect identity %s: attach its policies (%s) to a role that the identity can assume",
			name, m.ofOthers[name].Policy)
	}
	for _, name := range slices.Sorted(maps.Keys(m.policies)) {
		if _, builtIn := MinIOPolicies()[name]; !builtIn {
			m.policy(name)
		}
	}
	// An existing user or group of the same name must lose its inline policies, like its attached
	// ones. Otherwise the imported keys would have more access than on MinIO.
	for i := range m.State.Operator.Users {
		m.State.Operator.Users[i].Inline = []Inline{}
	}
	for i := range m.State.Operator.Groups {
		m.State.Operator.Groups[i].Inline = []Inline{}
	}
	slices.SortFunc(m.State.Operator.Policies, func(a, b Policy) int { return strings.Compare(a.Name, b.Name) })
}

// policy imports a policy, once, and returns its name here. It returns "" if that is not possible.
func (m *minio) policy(name string) string {
	if here, done := m.made[name]; done {
		return here
	}
	m.made[name] = ""
	raw, there := m.policies[name]
	if !there {
		m.noteLoss("policy %s is not in the export", name)
		return ""
	}
	t := translation{what: "policy " + name, byTag: m.byTag[name], silo: m.silo, note: m.note, loss: m.noteLoss}
	statements, ok := t.translate(string(raw))
	if m.made[name] = m.addPolicy(t.what, name, statements, ok); m.made[name] == "" {
		m.denied[name] = denies(string(raw))
	} else if t.byTag {
		m.note("policy %s uses the user tag %s in place of aws:username; if you attach the policy to another user, set this tag on that user", name, userTag)
	}
	return m.made[name]
}

// addPolicy adds a managed policy and returns its name here. It returns "" if ok is false or if IAM
// would reject the policy.
func (m *minio) addPolicy(what, name string, statements []*yaml.Node, ok bool) string {
	if ok {
		if err := checkStatements(statements...); err != nil {
			m.noteLoss("%s cannot be imported: %s", what, errs.Public(err))
			ok = false
		}
	}
	if !ok {
		m.untranslatable = append(m.untranslatable, cleanName(name, 128))
		return ""
	}
	name = m.freeName("policy", name, 128, policyOf(statements...))
	document, _ := fromJSON(policyOf(statements...)) // The statements are valid.
	eachString(document, escapeLiteral)
	m.State.Operator.Policies = append(m.State.Operator.Policies, Policy{Name: name, Document: Document{Text: toJSON(document, false)}})
	return name
}

func (m *minio) note(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); len(m.Notes) == 0 || m.Notes[len(m.Notes)-1] != text {
		m.Notes = append(m.Notes, text)
	}
}

// noteLoss is like note, for an item that was skipped or deactivated.
func (m *minio) noteLoss(format string, args ...any) {
	m.note(format, args...)
	m.losses = append(m.losses, fmt.Sprintf(format, args...))
}

func (m *minio) read(file []byte) error {
	const op = "declare.FromMinIO"
	z, err := zip.NewReader(bytes.NewReader(file), int64(len(file)))
	if err != nil {
		return &errs.Error{Op: op, Kind: errs.Invalid, Msg: "cannot read the ZIP file", Err: err}
	}
	known := map[string]any{"policies.json": &m.policies, "users.json": &m.users, "groups.json": &m.groups, "svcaccts.json": &m.accounts,
		"user_mappings.json": &m.ofUser, "group_mappings.json": &m.ofGroup, "stsuser_mappings.json": &m.ofOthers}
	found := 0
	for _, f := range z.File {
		to := known[path.Base(f.Name)]
		if to == nil {
			continue
		}
		found++
		r, err := f.Open()
		if err != nil {
			return &errs.Error{Op: op, Kind: errs.Invalid, Msg: f.Name + " in the ZIP file cannot be read", Err: err}
		}
		raw, err := io.ReadAll(io.LimitReader(r, maxMember+1))
		r.Close()
		if err == nil && len(raw) > maxMember {
			err = errs.E(op, errs.Invalid, "the file is too large")
		}
		if err == nil && len(raw) > 0 {
			err = json.Unmarshal(raw, to)
		}
		if err != nil {
			// err may contain a secret.
			return errs.E(op, errs.Invalid, f.Name+" in the ZIP file is not in MinIO's format")
		}
	}
	if found == 0 {
		return errs.E(op, errs.Invalid, "the ZIP file was not created by `mc admin cluster iam export`: it contains none of the expected files, such as users.json")
	}
	for id, a := range m.accounts {
		if at, listed := m.expiries[id]; listed && a.Expires == nil {
			a.Expires = &at
			m.accounts[id] = a
		}
	}
	return nil
}

// cleanName returns a name that IAM accepts, with at most the given length.
func cleanName(name string, most int) string {
	clean := strings.Map(func(c rune) rune {
		if c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9' || strings.ContainsRune("_+=,.@-", c) {
			return c
		}
		return '-'
	}, name)
	return clean[:min(len(clean), most)]
}

// name returns a valid IAM name that is unique among entities of this kind.
func (m *minio) name(kind, name string, most int) string { return m.freeName(kind, name, most, "") }

// freeName is like name. text is the translation of a policy.
func (m *minio) freeName(kind, name string, most int, text string) string {
	clean := cleanName(cmp.Or(name, "unnamed"), most)
	free := clean
	for i := 2; m.names[kind+strings.ToLower(free)] || m.taken != nil && m.taken(kind, free, text); i++ {
		end := fmt.Sprintf("-%d", i)
		free = clean[:min(len(clean), most-len(end))] + end
	}
	m.names[kind+strings.ToLower(free)] = true
	if name == "" {
		m.note("a %s without a name was imported as %s", kind, free)
	} else if free != name {
		m.note("%s %s was renamed to %s", kind, name, free)
	}
	return free
}

// attached imports the policies of a mapping and returns their names. denied is true if a policy
// with a Deny could not be imported.
func (m *minio) attached(who string, of minioMapping) (list []string, denied bool) {
	list = []string{}
	for _, name := range of.names() {
		if here := m.policy(name); here != "" {
			list = append(list, here)
		} else {
			m.noteLoss("%s was imported without policy %s", who, name)
			denied = denied || m.denied[name]
		}
	}
	return list, denied
}

func (m *minio) group(name string) {
	g := Group{Name: m.name("group", name, 128)}
	g.Attached, m.deniedGroups[name] = m.attached("group "+name, m.ofGroup[name])
	// A group with a policy that could not be imported stays empty, so that it is safe to enable.
	disabled := m.groups[name].Status == "disabled"
	if !m.separate {
		g.Disabled = &disabled
	}
	if disabled && len(g.Attached) > 0 && (m.separate || m.deniedGroups[name]) {
		m.deniedGroups[name] = false
		m.note("group %s is disabled on MinIO, so it was imported without its policies (%s)", name, strings.Join(g.Attached, ", "))
		g.Attached = []string{}
	}
	m.grouped[name] = g.Name
	m.State.Operator.Groups = append(m.State.Operator.Groups, g)
}

// user imports a user. Its MinIO name and password become its access key and secret key.
func (m *minio) user(name string) {
	is := m.users[name]
	u := User{Name: m.name("user", name, 64), Groups: []string{}}
	if u.Name != name {
		m.renamed = append(m.renamed, name)
	}
	if m.tagged[name] {
		u.Tags = []policy.Tag{{Key: userTag, Value: name}}
	}
	var denied bool
	u.Attached, denied = m.attached("user "+name, m.ofUser[name])
	for _, g := range slices.Sorted(maps.Keys(m.groups)) {
		if slices.Contains(m.groups[g].Members, name) {
			u.Groups = append(u.Groups, m.grouped[g])
			denied = denied || m.deniedGroups[g]
		}
	}
	if denied {
		m.noteLoss("the access keys of user %s were deactivated: a policy with a Deny could not be imported, "+
			"so the keys would grant more access than on MinIO", u.Name)
	}
	if m.off[name] = denied || m.separate && isOff(is.Status); !m.separate {
		u.Disabled = new(isOff(is.Status))
	}
	m.key(&u, name, is.Secret, m.off[name])
	m.State.Operator.Users = append(m.State.Operator.Users, u)
}

func isOff(status string) bool { return status == "disabled" || status == "off" }

// key adds an access key to a user and returns it. It returns nil if the key cannot be imported.
func (m *minio) key(u *User, id, secret string, inactive bool) *Key {
	if err := cmp.Or(iam.CheckKeyID(id), iam.CheckSecret(secret)); err != nil {
		m.noteLoss("user %s was imported without access key %s: %s", u.Name, id, errs.Public(err))
		return nil
	}
	k := Key{ID: id, Secret: variable(id), Inactive: some(inactive, false)}
	m.Secrets[k.Secret] = config.Secret(secret)
	u.Keys = append(u.Keys, k)
	return &u.Keys[len(u.Keys)-1]
}

// MinIORootParent returns the name of the IAM user that has the service accounts of a root user.
func MinIORootParent(root string) string { return cleanName(root, 64) }

// rootUser adds the user that stands for MinIO's root user as the parent of service accounts.
func (m *minio) rootUser(name string) {
	u := User{Name: m.name("user", name, 64), Groups: []string{}}
	u.Path = new("/minio/") // The path identifies the user even if the deployment has another root key.
	u.Attached = []string{iam.ProvidedPrefix + "AdministratorAccess"}
	m.note("the service accounts of MinIO's root user now belong to the user %s, which has full access", u.Name)
	m.State.Operator.Users = append(m.State.Operator.Users, u)
}

// serviceAccount imports a service account as an access key of its parent.
func (m *minio) serviceAccount(id string, parent *User, inactive bool) {
	a := m.accounts[id]
	service := &iam.ServiceAccount{Name: a.Name, Description: a.Description}
	if a.hasExpiry() {
		service.Expires = a.Expires.UTC()
	}
	if !InheritsOnMinIO(a.Policy) {
		t := translation{what: "access key " + id, byTag: parent.Name != a.Parent && mentionsUsername(string(a.Policy)),
			silo: m.silo, note: m.note, loss: m.noteLoss}
		statements, ok := t.translate(string(a.Policy))
		if !ok {
			m.noteLoss("skipped access key %s: the policy that restricts it cannot be imported", id)
			return
		}
		if service.Policy = policyOf(statements...); t.byTag {
			parent.Tags = []policy.Tag{{Key: userTag, Value: a.Parent}}
		}
	}
	if err := service.Check(); err != nil {
		m.noteLoss("skipped access key %s: %s", id, errs.Public(err))
	} else if k := m.key(parent, id, a.Secret, inactive || isOff(a.Status)); k != nil {
		k.Service = service
	}
}

// account imports a service account if m.separate is set, normally as a plain access key of its
// parent. If it has a session policy or an expiry time, it becomes a separate user with a permissions
// boundary that enforces them. parent is nil for a service account of the root user.
func (m *minio) account(id string, parent *User, inactive bool) {
	a := m.accounts[id]
	inactive = inactive || isOff(a.Status)
	ends := a.hasExpiry()
	limited := !InheritsOnMinIO(a.Policy)
	if parent != nil && !limited && !ends && len(parent.Keys) < iam.MaxKeys {
		m.key(parent, id, a.Secret, inactive)
		return
	}
	u := User{Name: m.name("user", a.Parent+"-"+id, 64), Groups: []string{}}
	m.renamed = append(m.renamed, a.Parent)
	if m.tagged[a.Parent] || mentionsUsername(string(a.Policy)) {
		u.Tags = []policy.Tag{{Key: userTag, Value: a.Parent}}
	}
	if parent != nil {
		u.Attached, u.Groups = slices.Clone(parent.Attached), slices.Clone(parent.Groups)
	} else {
		u.Attached = []string{"AdministratorAccess"}
	}
	if limited || ends {
		t := translation{what: "access key " + id, byTag: true, silo: m.silo, note: m.note, loss: m.noteLoss}
		statements, ok := statementsOf(`{"Statement":{"Effect":"Allow","Action":"*","Resource":"*"}}`)
		if limited {
			statements, ok = t.translate(string(a.Policy))
		}
		if ends {
			statements = append(statements, expiry(a.Expires.UTC().Format(time.RFC3339)))
		}
		name := m.addPolicy(t.what, "limits-of-"+id, statements, ok)
		if name == "" {
			m.noteLoss("skipped access key %s: the policy that restricts it cannot be imported", id)
			return
		}
		u.Boundary = &name
	}
	m.note("access key %s, a service account of %s, was imported as the separate user %s", id, a.Parent, u.Name)
	m.key(&u, id, a.Secret, inactive)
	m.State.Operator.Users = append(m.State.Operator.Users, u)
}
