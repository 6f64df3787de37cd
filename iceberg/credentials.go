package iceberg

import (
	"bytes"
	"encoding/json"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/iceberg/tablemeta"
	"github.com/ostraka/ostraka/internal/errs"
)

// This file vends temporary S3 credentials. They never allow more than the caller's own.

const credentialLife = time.Hour

type storageCredential struct {
	Prefix string            `json:"prefix"`
	Config map[string]string `json:"config"`
}

// scope is a key prefix that credentials cover. The prefix is empty or ends in a slash.
type scope struct{ bucket, prefix string }

// storageConfig returns the client settings for this server's S3 endpoint.
func (c *call) storageConfig() map[string]string {
	return map[string]string{"s3.endpoint": c.endpoint, "s3.path-style-access": "true", "s3.region": c.region(), "client.region": c.region()}
}

func (c tableCall) wantsCredentials() bool {
	return c.kind == kindTable && strings.Contains(strings.Join(c.r.Header.Values("X-Iceberg-Access-Delegation"), ","), "vended-credentials")
}

// result returns a response without metadata, and with credentials if the client asks for them.
func (c tableCall) result(id identifier, location, dataPath string, staged bool) (*loadResult, error) {
	if !c.wantsCredentials() {
		return &loadResult{}, nil
	}
	credentials, err := c.vend(location, dataPath)
	if err != nil {
		return &loadResult{}, err
	}
	refresh := "v1/" + c.bucket.Name + "/namespaces/" +
		escapeName(strings.Join(id.Namespace, levelSeparator)) + "/tables/" + escapeName(id.Name) + "/credentials"
	if staged { // The catalog does not store staged tables.
		refresh += "?staged-location=" + escapeName(c.uri(location)) + "&data-path=" + escapeName(dataPath)
	}
	credentials[0].Config["client.refresh-credentials-endpoint"] = refresh
	return &loadResult{Config: credentials[0].Config, Credentials: credentials}, nil
}

// escapeName encodes a path segment so that it has the same meaning for all clients.
func escapeName(name string) string { return strings.ReplaceAll(url.QueryEscape(name), "+", "%20") }

// credentials serves a request for new credentials.
func (c tableCall) credentials() (any, error) {
	location, dataPath, err := c.findScope()
	if err != nil {
		return nil, err
	}
	credentials, err := c.vend(location, dataPath)
	if err != nil {
		return nil, err
	}
	// Java clients accept only one entry here, and use it for all files of the table.
	return map[string][]storageCredential{"storage-credentials": credentials[:1]}, nil
}

// findScope authorizes a request for credentials, and returns the paths of its table. For a staged
// table, the caller must still be able to create it.
func (c tableCall) findScope() (location, dataPath string, err error) {
	if staged := c.query.Get("staged-location"); staged != "" {
		e, err := c.get(c.id().key())
		if err != nil {
			return "", "", err
		}
		if e == nil || e.Kind != kindTable { // Otherwise, the create has been committed.
			if location, _, err = c.claim(c.newTxn(c.ctx), c.id(), staged, claimNew); err != nil {
				// The reason must not reveal that the name is free.
				if denied := c.missing(c.id().levels(), getObject, nil); denied != nil {
					err = denied
				}
			}
			return location, c.query.Get("data-path"), err
		}
	}
	e, raw, err := c.current(c.loadMetadata, getObject)
	if err != nil {
		return "", "", err
	}
	return e.Location, findDataPath(raw), nil
}

// findDataPath returns the data path in a table's metadata file, or "".
func findDataPath(raw []byte) string {
	if !bytes.Contains(raw, []byte(`.path"`)) { // Most tables have none, and parsing is slow.
		return ""
	}
	properties, _ := tablemeta.ParseProperties(raw) // The catalog has validated the file.
	return properties.DataPath()
}

// vend returns credentials that have the caller's permissions within a table's location and data path
// only. The first entry is for the location. All entries share one Config.
func (c tableCall) vend(location, dataPath string) (credentials []storageCredential, err error) {
	scopes := []scope{{c.bucket.Name, location}}
	if s, ok := c.dataScope(dataPath); ok && (s.bucket != c.bucket.Name || !strings.HasPrefix(s.prefix, location)) {
		scopes = append(scopes, s)
	}
	made, err := c.s.IAM.NewNarrowedSession(&c.signed.Identity, narrowingPolicies(scopes), credentialLife)
	if err != nil && len(scopes) > 1 && !errs.Is(err, errs.Unavailable) {
		return c.vend(location, "") // A path that is too long for a session must not prevent loading the table.
	} else if err != nil {
		return nil, err
	}
	config := c.storageConfig()
	config["s3.access-key-id"], config["s3.secret-access-key"], config["s3.session-token"] = made.AccessKeyID, made.Secret, made.SessionToken
	config["s3.session-token-expires-at-ms"] = strconv.FormatInt(made.Expires.UnixMilli(), 10)
	for _, s := range scopes {
		credentials = append(credentials, storageCredential{strings.TrimSuffix("s3://"+s.bucket+"/"+s.prefix, "/"), config})
	}
	return credentials, nil
}

// dataScope returns the scope of a data path, if it is on this server and the caller may read or write it.
func (c tableCall) dataScope(uri string) (s scope, ok bool) {
	name, key, ok := splitURI(strings.TrimRight(uri, "/"))
	if !ok || len(key) > maxLocation || !printable(key) {
		return s, false
	}
	if s = (scope{name, key}); key != "" {
		s.prefix += "/"
	}
	there := *c.call
	if name != c.bucket.Name {
		b, exists := c.s.Control.State().Bucket(name)
		if !exists {
			return s, false
		}
		there.warehouse = &warehouse{bucket: b}
	}
	return s, there.allowLocation(s.prefix, getObject) == nil || there.allowLocation(s.prefix, putObject) == nil
}

var escapePattern = strings.NewReplacer("*", "${*}", "?", "${?}", "$", "${$}")

// narrowingPolicies returns policies that deny everything but the use of objects in the scopes. They
// consist of Deny statements, because an Allow would add to the caller's own session policies.
func narrowingPolicies(scopes []scope) (policies []string) {
	type statement = map[string]any
	var objects, buckets []string
	prefixes := map[string][]string{} // by the bucket's ARN
	for _, s := range scopes {
		arn, keys := "arn:aws:s3:::"+s.bucket, escapePattern.Replace(s.prefix)+"*"
		objects, buckets, prefixes[arn] = append(objects, arn+"/"+keys), append(buckets, arn), append(prefixes[arn], keys)
	}
	buckets = slices.Compact(buckets)
	onObjects := []auth.Action{getObject, putObject, deleteObject, "s3:PutObjectTagging", "s3:AbortMultipartUpload", "s3:ListMultipartUploadParts"}
	onBucket := []auth.Action{listBucket, "s3:GetBucketLocation"}
	statements := []statement{
		{"NotAction": append(onBucket, onObjects...), "Resource": "*"},
		{"Action": onObjects, "NotResource": objects},
		{"Action": onBucket, "NotResource": buckets},
	}
	for _, arn := range buckets {
		statements = append(statements,
			statement{"Action": listBucket, "Resource": arn, "Condition": statement{"StringNotLike": statement{"s3:prefix": prefixes[arn]}}})
	}
	for _, s := range statements {
		s["Effect"] = "Deny"
		text, _ := json.Marshal(statement{"Version": "2012-10-17", "Statement": s}) // Strings always encode.
		policies = append(policies, string(text))
	}
	return policies
}
