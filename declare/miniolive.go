package declare

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/internal/errs"
)

// MinIOSource is a running server whose admin API may be MinIO's. It is only read.
type MinIOSource struct {
	Endpoint    string // such as https://minio.example.net
	Region      string
	Credentials auth.Credentials
	Client      *http.Client
	// Host, if set, replaces the host of Endpoint in the path of imported entities. It lets a server that
	// has moved to another address keep its entities.
	Host string
	// Export, if set, is the ZIP file of MinIO's IAM export. SyncMinIO then sends no request.
	Export []byte
	// Silo means that the source is Silo, on which s3:DeleteObject does not imply s3:DeleteObjectVersion.
	Silo bool
	// Decrypt, if set, returns the message in an encrypted response of the admin API. It is needed for
	// the expiry times of service accounts, if the export omits them.
	Decrypt func(ctx context.Context, body []byte, secret string) ([]byte, error)
}

// get sends a request to MinIO's admin API. It fails with errs.Unsupported if the server does not
// have the call, with errs.Denied if the credentials lack the permission, and otherwise with
// errs.Unavailable.
func (src MinIOSource) get(ctx context.Context, call string, limit int64) ([]byte, error) {
	const op = "declare.MinIOSource"
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, strings.TrimRight(src.Endpoint, "/")+"/minio/admin/v3/"+call, nil)
	if err == nil {
		err = auth.SignRequest(r, src.Credentials, src.Region, "s3", "", time.Now())
	}
	if err != nil {
		return nil, errs.As(op, errs.Invalid, err)
	}
	resp, err := src.Client.Do(r)
	if err != nil {
		return nil, &errs.Error{Op: op, Kind: errs.Unavailable, Msg: "cannot reach the admin API of the source", Err: err}
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, limit+1))
	switch status := resp.StatusCode; {
	case err != nil:
		return nil, &errs.Error{Op: op, Kind: errs.Unavailable, Msg: "the response of the source's admin API is incomplete", Err: err}
	case status == http.StatusOK && int64(len(body)) <= limit:
		return body, nil
	case status == http.StatusOK:
		return nil, errs.E(op, errs.Unsupported, fmt.Sprintf("the admin API response is larger than %d bytes", limit))
	case status == http.StatusForbidden && json.Valid(body): // Other servers answer in XML.
		return nil, errs.E(op, errs.Denied, "the source denied access to its admin API")
	case status == http.StatusTooManyRequests || status >= http.StatusInternalServerError && status != http.StatusNotImplemented:
		var failure struct{ Message string }
		_ = json.Unmarshal(body, &failure) // The message is optional.
		return nil, errs.E(op, errs.Unavailable, fmt.Sprintf("the admin API of the source returned status %d: %.300q", status, failure.Message))
	default:
		return nil, errs.E(op, errs.Unsupported, "MinIO's admin API returned "+resp.Status)
	}
}

// BucketQuota returns the quota of a bucket in bytes. It returns zero if the bucket has none or the
// server is not MinIO, and an errs.Denied error if the credentials lack admin:GetBucketQuota.
func (src MinIOSource) BucketQuota(ctx context.Context, bucket string) (bytes int64, err error) {
	body, err := src.get(ctx, "get-bucket-quota?bucket="+url.QueryEscape(bucket), 64<<10)
	if err != nil && !errs.Is(err, errs.Unsupported) {
		return 0, err
	}
	var q struct{ Quota, Size int64 } // Releases differ in which field they set.
	if json.Unmarshal(body, &q) != nil {
		return 0, nil
	}
	return max(cmp.Or(q.Size, q.Quota), 0), nil
}

// ReplicationTargets returns the replication targets of a bucket as a JSON array. They have no secret
// keys. It fails with errs.Denied if the credentials lack admin:GetBucketTarget.
func (src MinIOSource) ReplicationTargets(ctx context.Context, bucket string) ([]byte, error) {
	return src.get(ctx, "list-remote-targets?bucket="+url.QueryEscape(bucket)+"&type=", 4<<20)
}

// ImportMinIO copies the users, groups, policies and access keys of a MinIO server into the operator
// account. The notes list everything that was skipped or changed. If the source does not provide its
// identities, the only note says why. An error means that the source or the store is unavailable.
//
// Imported entities get the path /minio/HOST/. Each call makes the entities under that path match
// the source, and deletes those that the source no longer has. It changes no other entity: if a name
// is in use, the imported entity gets another one.
func (s *Store) ImportMinIO(ctx context.Context, src MinIOSource, dryRun bool) (notes []string, err error) {
	report, err := s.SyncMinIO(ctx, src, dryRun)
	return report.Notes, err
}

// SyncMinIO is like ImportMinIO, but also reports the changes.
func (s *Store) SyncMinIO(ctx context.Context, src MinIOSource, dryRun bool) (result Report, err error) {
	result.DryRun = dryRun
	result.Notes, err = s.syncMinIO(ctx, src, dryRun, &result)
	return result, err
}

// syncMinIO sets the changes and losses of result, and returns the notes.
func (s *Store) syncMinIO(ctx context.Context, src MinIOSource, dryRun bool, result *Report) (notes []string, err error) {
	skipAll := func(reason string) []string {
		result.Losses = []string{"users, groups, policies and access keys were not copied: " + reason}
		return slices.Clone(result.Losses)
	}
	endpoint, err := url.Parse(src.Endpoint)
	if err != nil {
		return nil, errs.As("declare.ImportMinIO", errs.Invalid, err)
	}
	file := src.Export
	if file == nil {
		file, err = src.get(ctx, "export-iam", maxMember)
	}
	switch {
	case errs.Is(err, errs.Denied):
		return skipAll("the credentials of the source lack the permission admin:ExportIAM"), nil
	case errs.Is(err, errs.Unsupported):
		return skipAll("the source does not support MinIO's IAM export (" + errs.Public(err) + ")"), nil
	case err != nil:
		return nil, err
	}
	if err := s.Refresh(ctx); err != nil {
		return nil, err
	}
	in := &liveImport{Store: s, account: s.People.Operator().ID, path: "/minio/" + cleanName(strings.ToLower(cmp.Or(src.Host, endpoint.Host)), 256) + "/"}
	root, err := minioRoot(file, src.Credentials)
	if err != nil {
		return skipAll(errs.Public(err)), nil
	}
	expiries, err := src.listExpiries(ctx, file, root)
	if err != nil {
		return nil, err
	}
	if in.Imported, err = fromMinIO(file, root, minioOptions{taken: in.taken, expiries: expiries, silo: src.Silo}); err != nil {
		return nil, err
	}
	if root != "" && (s.IsRootKey == nil || !s.IsRootKey(root)) {
		in.Notes = append(in.Notes, "MinIO's root credentials "+root+" were not copied: give Ostraka's root keys to the clients that used them")
	}
	if len(in.State.Operator.Users) > 0 {
		in.Notes = append(in.Notes, "on Ostraka, users can manage their own secrets and service accounts only if you grant them IAM permissions such as iam:CreateAccessKey")
	}
	in.claim()
	remove, err := in.obsolete()
	if err != nil {
		return nil, err
	}
	secrets := func(r Reference) (string, error) { return string(in.Secrets[r]), nil }
	o := Options{DryRun: dryRun, Secrets: secrets, Remove: remove, Source: FromImport}
	apply := func() (*Report, error) {
		report, err := s.Apply(ctx, in.State, o)
		succeeded := slices.DeleteFunc(slices.Clone(report.Changes), func(c Change) bool { return c.Error != "" })
		result.Changes = append(result.Changes, succeeded...)
		return report, err
	}
	report, err := apply()
	if err == nil && report.Failed > 0 && !dryRun {
		// Deletions come last, so a key that has moved to another user is free only now.
		report, err = apply()
	}
	rootAdvice := "import with the root credentials"
	if src.Export != nil { // A conversion cannot be repeated with other credentials.
		rootAdvice = "create the key again with `mc admin user svcacct add`"
	}
	for i, note := range in.Notes {
		in.Notes[i] = strings.Replace(note, "specify it with --minio-root", rootAdvice, 1)
		if slices.Contains(in.losses, note) {
			result.Losses = append(result.Losses, in.Notes[i])
		}
	}
	for _, c := range report.Changes {
		if c.Error != "" {
			in.Notes = append(in.Notes, c.String())
			result.Losses = append(result.Losses, c.String())
		}
	}
	return append(in.Notes, report.Notes...), err
}

// listExpiries requests the expiry times that an export omits, as that of MinIO's release of 2023-08 does.
// The result lacks the service accounts that the source does not list.
func (src MinIOSource) listExpiries(ctx context.Context, file []byte, root string) (map[string]time.Time, error) {
	m := newMinIO(minioOptions{})
	if err := m.read(file); err != nil || src.Decrypt == nil {
		return nil, err
	}
	expiries, listed := map[string]time.Time{}, map[string]bool{}
	for _, a := range m.accounts {
		if _, isUser := m.users[a.Parent]; a.Expires != nil || listed[a.Parent] || !isUser && a.Parent != root {
			continue
		}
		listed[a.Parent] = true
		body, err := src.get(ctx, "list-service-accounts?user="+url.QueryEscape(a.Parent), maxMember)
		if err == nil {
			body, err = src.Decrypt(ctx, body, src.Credentials.Secret)
		}
		if errs.Is(err, errs.Unavailable) || ctx.Err() != nil {
			return nil, cmp.Or(ctx.Err(), err)
		}
		var list struct {
			Accounts []struct {
				AccessKey  string
				Expiration time.Time
			}
		}
		if err == nil && json.Unmarshal(body, &list) == nil {
			for _, account := range list.Accounts {
				expiries[account.AccessKey] = account.Expiration
			}
		}
	}
	return expiries, nil
}

// minioRoot returns the name of MinIO's root user if c are its credentials, and otherwise "". The
// export contains all other long-lived credentials.
func minioRoot(file []byte, c auth.Credentials) (string, error) {
	m := newMinIO(minioOptions{})
	if err := m.read(file); err != nil {
		return "", err
	}
	_, user := m.users[c.AccessKeyID]
	if _, service := m.accounts[c.AccessKeyID]; user || service || c.SessionToken != "" {
		return "", nil
	}
	return c.AccessKeyID, nil
}

// liveImport is the state of one ImportMinIO call.
type liveImport struct {
	*Store
	*Imported
	account string // ID of the operator account
	path    string // of the entities that this source owns
}

// taken implements minioOptions.taken. An unrelated policy is shared if it has the same text, as
// MinIO's built-in policies do after `mc admin policy attach`.
func (in *liveImport) taken(kind, name, text string) bool {
	switch kind {
	case "user":
		u, err := in.People.Users.Get(in.account, name)
		return err == nil && (u.Path != in.path || u.Name != name)
	case "group":
		g, err := in.People.Groups.Get(in.account, name)
		return err == nil && (g.Path != in.path || g.Name != name)
	}
	m, err := in.People.Policies.Get(in.account, name)
	return err == nil && m.Path != in.path && meaning(m.Text()) != meaning(text)
}

// claim puts the imported entities under the source's path. It also declares their empty lists,
// without which Apply would not delete the last entity or key.
func (in *liveImport) claim() {
	a := &in.State.Operator
	a.Users, a.Groups, a.Policies = append([]User{}, a.Users...), append([]Group{}, a.Groups...), append([]Policy{}, a.Policies...)
	for i := range a.Users {
		a.Users[i].Path = &in.path
		declareKeys(&a.Users[i].Keys)
	}
	for i := range a.Groups {
		a.Groups[i].Path = &in.path
	}
	for i, p := range a.Policies {
		if _, err := in.People.Policies.Get(in.account, p.Name); err != nil {
			a.Policies[i].Path = &in.path
		}
	}
}

// obsolete returns the entities and keys of earlier imports, in the form of Options.Remove. Apply
// deletes only those that the state does not mention. Keys that IAM generated are kept.
func (in *liveImport) obsolete() (things []string, err error) {
	users, err1 := in.People.Users.All(in.account)
	groups, err2 := in.People.Groups.All(in.account)
	policies, err3 := in.People.Policies.All(in.account)
	for _, u := range slices.DeleteFunc(users, func(u *iam.User) bool { return u.Path != in.path }) {
		things = append(things, "user "+u.Name)
		for _, k := range u.Keys {
			if k.Service != nil || !strings.HasPrefix(k.ID, iam.KeyPrefix) {
				things = append(things, "user "+u.Name+", access key "+k.ID)
			}
		}
	}
	for _, g := range slices.DeleteFunc(groups, func(g *iam.Group) bool { return g.Path != in.path }) {
		things = append(things, "group "+g.Name)
	}
	for _, m := range slices.DeleteFunc(policies, func(m *iam.Managed) bool { return m.Path != in.path }) {
		things = append(things, "policy "+m.Name)
	}
	return things, cmp.Or(err1, err2, err3)
}
