package miniovolume

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/tinylib/msgp/msgp"
)

// Forks of MinIO add fields to identities and bucket settings. Such a field may restrict access, so
// it is reported unless it is empty. Its value is never reported, because it may be a secret.

const (
	// credentialFields lists the fields of MinIO's credentials, like identityKind.fields.
	credentialFields = "accesskey secretkey sessiontoken expiration status parentuser groups claims name description comment"
	// otherBucketFields lists MinIO's fields of a bucket's settings that are neither documents nor
	// times.
	otherBucketFields = "Name Created LockEnabled BucketTargetsConfigJSON BucketTargetsConfigMetaJSON"
)

func (in *inspection) reportField(bucket, key, field string) {
	in.found(Finding{Kind: UnknownField, Bucket: bucket, Key: key, Text: fmt.Sprintf("the unknown field %.100q", field)})
}

// checkIdentities reports the revoked grants and the unknown fields of all identities that are readable.
func (in *inspection) checkIdentities(ctx context.Context) {
	files := in.readIdentities(ctx, func(string, error) {}) // exportIdentities reports the errors.
	files.removeRevoked(func(key, text string) { in.found(Finding{Kind: Loss, Bucket: Identities, Key: key, Text: text}) })
	if files.usesConsoleReadOnly() { // On MinIO, an attached policy that does not exist allows nothing.
		in.found(Finding{Kind: Note, Text: "the policy " + consoleReadOnly + " is attached but not stored, " +
			"so it becomes Silo's built-in policy, which allows listing and reading all buckets"})
	}
	kinds := identityKinds()
	for _, key := range slices.Sorted(maps.Keys(files)) {
		for _, kind := range kinds {
			if _, ok := kind.nameIn(key); ok {
				for _, field := range files[key].unknownFields(kind.fields) {
					in.reportField(Identities, key, field)
				}
			}
		}
	}
}

// unknownFields returns the fields that neither MinIO nor Silo stores. known is identityKind.fields.
func (f *identityFile) unknownFields(known string) []string {
	switch {
	case f.Deleted:
		return nil
	case f.hasKnownHistory:
		known += " " + siloFields
	}
	return unknownJSONFields(f.data, known)
}

// unknownJSONFields returns the fields of a JSON object, and of its credentials, that are neither
// known nor empty.
func unknownJSONFields(data []byte, known string) (unknown []string) {
	var fields map[string]json.RawMessage
	if json.Unmarshal(data, &fields) != nil {
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		var value any
		switch lower := strings.ToLower(name); {
		case !slices.Contains(strings.Fields(known), lower):
			if json.Unmarshal(fields[name], &value) != nil || !isEmpty(value) {
				unknown = append(unknown, name)
			}
		case lower == "credentials":
			unknown = append(unknown, unknownJSONFields(fields[name], credentialFields)...)
		}
	}
	return unknown
}

// checkBucketFields reports the unknown fields of a bucket's settings.
func (in *inspection) checkBucketFields(ctx context.Context, bucket string) {
	data, _ := in.readSystemFile(ctx, BucketSettings, bucket+"/"+bucketSettingsFile) // OpenBucket reports the error.
	for _, field := range unknownBucketFields(data) {
		in.reportField(bucket, "", field)
	}
}

func unknownBucketFields(data []byte) (unknown []string) {
	d := &decoder{rest: bytes.TrimPrefix(data, []byte(bucketSettingsHeader))}
	for field := range d.fields() {
		known := subresources[field] != "" || slices.Contains(strings.Fields(otherBucketFields), field)
		if known || strings.HasSuffix(field, "UpdatedAt") {
			continue
		}
		if value, _, err := msgp.ReadIntfBytes(d.rest); err != nil || !isEmpty(value) {
			unknown = append(unknown, field)
		}
	}
	return unknown
}

// isEmpty reports whether a decoded value is what a program stores for a field that was never set.
func isEmpty(value any) bool {
	switch value := value.(type) {
	case nil:
		return true
	case string:
		return value == "" || value == time.Time{}.Format(time.RFC3339)
	case time.Time:
		return value.IsZero()
	case []byte:
		return len(value) == 0
	case []any:
		return len(value) == 0
	case map[string]any:
		return len(value) == 0
	}
	return reflect.ValueOf(value).IsZero()
}
