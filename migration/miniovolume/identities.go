package miniovolume

import (
	"archive/zip"
	"bytes"
	"cmp"
	"context"
	"crypto/md5"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/declare"
	"github.com/ostraka/ostraka/feature/remote"
	"github.com/ostraka/ostraka/internal/errs"
)

const maxSystemFile = 16 << 20

// readSystemFile returns the content of one of MinIO's own objects, or nil if it does not exist.
func (v *Volume) readSystemFile(ctx context.Context, dir, key string) ([]byte, error) {
	versions, err := v.lookUp(dir, key)
	if err != nil {
		return nil, err
	}
	return v.readCurrent(ctx, versions)
}

// readCurrent returns the verified content of the first version, or nil if there is none.
func (v *Volume) readCurrent(ctx context.Context, versions []remote.Version) ([]byte, error) {
	if len(versions) == 0 || versions[0].DeleteMarker {
		return nil, nil
	}
	x, err := locate(&versions[0])
	if err != nil {
		return nil, err
	}
	if versions[0].Size > maxSystemFile {
		return nil, unsupported("it is larger than %d MiB", maxSystemFile>>20)
	}
	strict := x.hasDigestETag(0)
	r := v.newReader(ctx, x, !strict)
	defer r.Close()
	data, err := io.ReadAll(r)
	if err != nil {
		return nil, err
	}
	if sum := md5.Sum(data); strict && hex.EncodeToString(sum[:]) != x.etag() {
		return nil, unreadable("its data does not match its ETag")
	}
	return data, nil
}

// decodeJSON decodes a verified system file. With a KMS, MinIO stores a binary header and ciphertext instead.
func decodeJSON(data []byte, to any) error {
	if !json.Valid(data) {
		return unsupported("it is encrypted, as identities and settings are if MinIO has a KMS")
	}
	if json.Unmarshal(data, to) != nil { // The error may contain a secret.
		return unsupported("it has an unknown format")
	}
	return nil
}

// identityKind describes the files of one kind of identity, and their form in MinIO's IAM export.
type identityKind struct {
	prefix, suffix string // around the name
	member         string // of the export
	convert        func(data []byte) (any, error)
	fields         string // the fields that MinIO stores, in lowercase and separated by spaces
}

func identityKinds() []identityKind {
	const (
		account = "version credentials updatedat"
		mapping = "version policy updatedat"
	)
	return []identityKind{
		{"users/", "/identity.json", "users.json", convertUser, account},
		{"service-accounts/", "/identity.json", "svcaccts.json", convertServiceAccount, account},
		{"groups/", "/members.json", "groups.json", keepJSON, "version status members updatedat"},
		{"policies/", "/policy.json", "policies.json", convertPolicy, "version policy createdate updatedate id statement"},
		{"policydb/users/", ".json", "user_mappings.json", keepJSON, mapping},
		{"policydb/groups/", ".json", "group_mappings.json", keepJSON, mapping},
		{"policydb/sts-users/", ".json", "stsuser_mappings.json", keepJSON, mapping},
	}
}

// nameIn returns the name of the identity that is stored under a key, if it is of this kind.
func (k *identityKind) nameIn(key string) (name string, ok bool) {
	rest, hasPrefix := strings.CutPrefix(key, k.prefix)
	name, hasSuffix := strings.CutSuffix(rest, k.suffix)
	return name, hasPrefix && hasSuffix
}

func keepJSON(data []byte) (any, error) { return json.RawMessage(data), decodeJSON(data, &struct{}{}) }

func convertPolicy(data []byte) (any, error) {
	var stored struct{ Policy json.RawMessage }
	if err := decodeJSON(data, &stored); stored.Policy == nil { // The policy is not wrapped.
		return json.RawMessage(data), err
	}
	return stored.Policy, nil
}

// identity is the stored form of a user or a service account.
type identity struct {
	Credentials struct {
		AccessKey, SecretKey, SessionToken, Status, ParentUser, Name, Description string
		Expiration                                                                time.Time
	}
}

func convertUser(data []byte) (any, error) {
	var stored identity
	err := decodeJSON(data, &stored)
	status := "enabled"
	if stored.Credentials.Status == "off" || stored.Credentials.Status == "disabled" {
		status = "disabled"
	}
	return map[string]string{"secretKey": stored.Credentials.SecretKey, "status": status}, err
}

// convertServiceAccount takes the account's policy from the claims of its token. The copy of the claims
// next to the token is not updated when the policy changes.
func convertServiceAccount(data []byte) (any, error) {
	var stored identity
	if err := decodeJSON(data, &stored); err != nil {
		return nil, err
	}
	c := &stored.Credentials
	if c.AccessKey == declare.MinIOSiteReplicator { // The import skips it, so its policy does not matter.
		return map[string]any{"expiration": c.Expiration}, nil
	}
	var claims struct {
		Kind   string `json:"sa-policy"`
		Policy []byte `json:"sessionPolicy"`
	}
	if !decodeClaims(c.SessionToken, &claims) || (claims.Kind != "inherited-policy" || claims.Policy != nil) && !json.Valid(claims.Policy) {
		return nil, unsupported("the policy of the service account has an unknown format")
	}
	return map[string]any{
		"parent": c.ParentUser, "secretKey": c.SecretKey, "status": c.Status, "name": c.Name, "description": c.Description,
		"expiration": c.Expiration, "sessionPolicy": json.RawMessage(claims.Policy),
	}, nil
}

// decodeClaims decodes the payload of a JSON Web Token, and reports whether it has succeeded.
func decodeClaims(token string, claims any) bool {
	_, payload, _ := strings.Cut(token, ".")
	payload, _, _ = strings.Cut(payload, ".")
	text, err := base64.RawURLEncoding.DecodeString(payload)
	return err == nil && json.Unmarshal(text, claims) == nil
}

// readIdentities returns the files of the identities. It calls failed for each one that is unreadable.
func (v *Volume) readIdentities(ctx context.Context, failed func(key string, err error)) identityFiles {
	files := identityFiles{}
	for item := range v.Walk(ctx, Identities, "") {
		data, err := v.readCurrent(ctx, item.Versions)
		if err := cmp.Or(item.Err, err); err != nil {
			failed(item.Key, err)
		} else if data != nil {
			files[item.Key] = parseIdentityFile(data)
			if files[item.Key].isFromSilo() {
				v.isSilo.Store(true)
			}
		}
	}
	return files
}

// exportMembers returns the identities by their name, for each member of MinIO's IAM export. It calls
// failed for each file that cannot be included.
func (files identityFiles) exportMembers(failed func(key string, err error)) map[string]map[string]any {
	kinds := identityKinds()
	members := map[string]map[string]any{}
	for _, kind := range kinds {
		members[kind.member] = map[string]any{}
	}
	for name, text := range declare.MinIOPolicies() {
		members["policies.json"][name] = json.RawMessage(text)
	}
	if files.usesConsoleReadOnly() {
		members["policies.json"][consoleReadOnly] = json.RawMessage(consoleReadOnlyPolicy)
	}
	for _, key := range slices.Sorted(maps.Keys(files)) {
		f := files[key]
		if f.Deleted { // On Silo, the deletion of a built-in policy resets it.
			continue
		}
		err := unsupported("it is an unknown kind of identity")
		for _, kind := range kinds {
			name, ok := kind.nameIn(key)
			if !ok {
				continue
			}
			members[kind.member][name], err = kind.convert(f.data)
			if err != nil {
				delete(members[kind.member], name)
			}
		}
		if err != nil {
			failed(key, err)
		}
	}
	return members
}

// exportIdentities returns the ZIP file that MinIO's IAM export would. It calls failed for each item that
// cannot be included.
func (v *Volume) exportIdentities(ctx context.Context, failed func(key string, err error)) ([]byte, error) {
	files := v.readIdentities(ctx, failed)
	files.removeRevoked(func(_, _ string) {}) // Inspect reports them.
	members := files.exportMembers(failed)
	var file bytes.Buffer
	z := zip.NewWriter(&file)
	for _, kind := range identityKinds() {
		w, err := z.Create("iam-assets/" + kind.member)
		if err == nil {
			err = json.NewEncoder(w).Encode(members[kind.member])
		}
		if err != nil {
			return nil, err
		}
	}
	if err := z.Close(); err != nil {
		return nil, err
	}
	// An import would only note that it cannot read the export.
	if _, err := declare.FromMinIO(file.Bytes(), v.options.RootUser); err != nil {
		failed("", unsupported("%s", explain(err)))
	}
	return file.Bytes(), ctx.Err()
}

// KeysWithoutStatements returns the secret keys of the service accounts whose policy has only an empty
// list of statements, by their access key. MinIO denies all their requests.
func (v *Volume) KeysWithoutStatements(ctx context.Context) (map[string]string, error) {
	var failure error
	failed := func(_ string, err error) { failure = err }
	secrets := map[string]string{}
	for id, account := range v.readIdentities(ctx, failed).exportMembers(failed)["svcaccts.json"] {
		fields, _ := account.(map[string]any) // See convertServiceAccount.
		policy, _ := fields["sessionPolicy"].(json.RawMessage)
		if declare.IsBlankMinIOPolicy(policy) && !declare.InheritsOnMinIO(policy) {
			secrets[id], _ = fields["secretKey"].(string)
		}
	}
	return secrets, cmp.Or(ctx.Err(), failure)
}

// SyncIdentities copies the users, groups, policies and service accounts into store. If any of them
// cannot be read, it changes nothing. host is declare.MinIOSource.Host.
func (v *Volume) SyncIdentities(ctx context.Context, store *declare.Store, host string, dryRun bool) (declare.Report, error) {
	var failure error
	export, err := v.exportIdentities(ctx, func(key string, err error) {
		failure = errs.E(op, errs.KindOf(err), fmt.Sprintf("%q: %s", Identities+"/"+key, explain(err)))
	})
	if err := cmp.Or(err, failure); err != nil {
		return declare.Report{}, err
	}
	source := declare.MinIOSource{
		Export:      export,
		Silo:        v.isSilo.Load(),
		Host:        host,
		Credentials: auth.Credentials{AccessKeyID: v.options.RootUser},
	}
	return store.SyncMinIO(ctx, source, dryRun)
}
