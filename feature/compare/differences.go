package compare

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/feature/remote"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/object/transforms"
	"github.com/ostraka/ostraka/s3api"
)

// Check compares one key, including its data if data is set. It returns the first difference, or nil.
// A version that cannot be read is a difference. An error means that the comparison cannot continue.
func (b *Buckets) Check(ctx context.Context, k *Key, data bool) (*adminapi.KeyProblem, error) {
	if err := b.Resolve(ctx, k); err != nil {
		return Problem(ctx, k, "", err)
	}
	if id, text := k.ListingDifference(); text != "" {
		return &adminapi.KeyProblem{Key: k.Name, VersionID: id, Problem: text}, nil
	}
	for i := range k.Source {
		v, local := &k.Source[i], &k.Local[i]
		var text string
		var err error
		switch {
		case v.DeleteMarker:
		case data:
			text, err = b.dataDifference(ctx, v, local)
		case !ListedAttributesMatch(v, local):
			var a *remote.Attributes
			if a, err = b.stat(ctx, v); err == nil {
				text = AttributeDifference(a, local)
			}
		}
		if err != nil {
			return Problem(ctx, k, v.ID, err)
		}
		if text != "" {
			return &adminapi.KeyProblem{Key: k.Name, VersionID: v.ID, Problem: text}, nil
		}
	}
	return nil, nil
}

// stat returns the attributes of a version. It fails if the data is unreadable, unless it is archived.
func (b *Buckets) stat(ctx context.Context, v *remote.Version) (*remote.Attributes, error) {
	a, err := b.Source.Stat(ctx, v)
	if errors.Is(err, remote.ErrArchived) {
		b.archived.Store(true)
		return b.Source.Head(ctx, v)
	}
	return a, err
}

// Problem converts an error for one version into a problem, unless the error ends the walk.
func Problem(ctx context.Context, k *Key, versionID string, err error) (*adminapi.KeyProblem, error) {
	if EndsWalk(ctx, err) {
		return nil, err
	}
	unreadable := errors.Is(err, remote.ErrPermanent) && errs.Is(err, errs.Corrupt)
	return &adminapi.KeyProblem{Key: k.Name, VersionID: versionID, Problem: adminapi.Explain(err), Unreadable: unreadable}, nil
}

// ListingDifference describes the first difference between the two version lists, or returns "".
func (k *Key) ListingDifference() (versionID, text string) {
	for i := range max(len(k.Source), len(k.Local)) {
		if i < len(k.Source) && i < len(k.Local) && k.Source[i].ID == k.Local[i].VersionID {
			if text := VersionDifference(&k.Source[i], &k.Local[i]); text != "" {
				return k.Source[i].ID, text
			}
			continue
		}
		if i < len(k.Source) && !slices.ContainsFunc(k.Local, func(l object.Info) bool { return l.VersionID == k.Source[i].ID }) {
			return k.Source[i].ID, "it exists only at the remote"
		}
		if i < len(k.Local) && !slices.ContainsFunc(k.Source, func(v remote.Version) bool { return v.ID == k.Local[i].VersionID }) {
			return k.Local[i].VersionID, "it does not exist at the remote"
		}
		return "", "the versions are in a different order"
	}
	return "", ""
}

// VersionDifference describes the first difference between two listed versions with the same ID, or
// returns "". Times are compared as listings show them: to the millisecond for imported versions, and
// otherwise to the second.
func VersionDifference(v *remote.Version, local *object.Info) string {
	const timeFormat = "2006-01-02T15:04:05.000Z"
	switch {
	case v.DeleteMarker != local.DeleteMarker:
		return "it is a delete marker in one bucket, but not in the other"
	case v.Size != local.Size:
		return fmt.Sprintf("the size is %d at the remote and %d locally", v.Size, local.Size)
	case v.ETag != local.ETag && v.ETag != "":
		return fmt.Sprintf("the ETag is %q at the remote and %q locally", v.ETag, local.ETag)
	case v.ModTime.UnixMilli() != local.ModTime.UnixMilli() && (local.ImportedTime || !v.ModTime.Equal(local.ModTime.Truncate(time.Second))):
		return fmt.Sprintf("the modification time is %s at the remote and %s locally",
			v.ModTime.UTC().Format(timeFormat), local.ModTime.UTC().Format(timeFormat))
	}
	return ""
}

// ListedAttributesMatch reports whether the source's listing shows that the attributes are equal. If
// not, they have to be requested.
func ListedAttributesMatch(v *remote.Version, local *object.Info) bool {
	return v.Listed != nil && listedDifference(v.Listed, local) == ""
}

// AttributeDifference describes the first attribute that differs, or returns "". A local version may be
// encrypted even if the source is not.
func AttributeDifference(a *remote.Attributes, local *object.Info) string {
	if !sameFields(withContentType(a.Headers), withContentType(local.Headers), sameHeader) {
		return "the content type or other headers differ"
	}
	return listedDifference(a, local)
}

func listedDifference(a *remote.Attributes, local *object.Info) string {
	switch {
	case !sameFields(a.Meta, local.Meta, sameMetadata):
		return "the user metadata differs"
	case !sameFields(a.Tags, local.Tags, func(x, y string) bool { return x == y }):
		return "the tags differ"
	case !SameRetention(&a.Lock, &local.Lock) && !(a.Lock.RetainMode == local.RetainMode && a.RetentionFollowsHold(time.Now())):
		return "the retention differs"
	case a.LocalLock().LegalHold != local.LegalHold:
		return "the legal hold differs"
	case object.ShownClass(LocalClass(a.Class)) != object.ShownClass(local.Class):
		return "the storage class differs"
	case a.Encryption != "" && len(local.Encryption) == 0:
		return "it is encrypted only at the remote"
	}
	return ""
}

// SameRetention reports whether two locks have the same retention mode and date.
func SameRetention(a, b *object.Lock) bool {
	return a.RetainMode == b.RetainMode && a.RetainUntil.Equal(b.RetainUntil)
}

// LocalClass returns the stored form of a remote's storage class. Unknown classes, such as the names of
// MinIO's tiers, become STANDARD, which is stored as "".
func LocalClass(class string) string {
	if class == object.ClassStandard || !object.ValidClass(class) {
		return ""
	}
	return class
}

func sameFields(served, stored []metadata.Field, same func(served, stored string) bool) bool {
	return len(served) == len(stored) && !slices.ContainsFunc(served, func(f metadata.Field) bool {
		return !slices.ContainsFunc(stored, func(l metadata.Field) bool { return f.Name == l.Name && same(f.Value, l.Value) })
	})
}

// sameHeader reports whether a stored value arrives as served. HTTP removes the surrounding spaces.
func sameHeader(served, stored string) bool {
	return strings.Trim(served, " \t") == strings.Trim(stored, " \t")
}

// sameMetadata reports whether two values of user metadata have the same text. Stores differ in whether
// and how they apply RFC 2047. AWS also reads unencoded bytes as ISO 8859-1.
func sameMetadata(served, stored string) bool {
	if served == stored {
		return true
	}
	text, want := s3api.DecodeMetadata(served), s3api.DecodeMetadata(stored)
	latin1 := make([]rune, len(stored))
	for i := range latin1 {
		latin1[i] = rune(stored[i])
	}
	return sameHeader(text, want) || sameHeader(served, want) || sameHeader(text, string(latin1))
}

// withContentType adds the content type that S3 reports for an object without one.
func withContentType(headers []metadata.Field) []metadata.Field {
	if slices.ContainsFunc(headers, func(f metadata.Field) bool { return f.Name == "content-type" }) {
		return headers
	}
	return append(slices.Clip(headers), metadata.Field{Name: "content-type", Value: "binary/octet-stream"})
}

// dataDifference reads a version on both sides, and compares its attributes, checksum and data.
func (b *Buckets) dataDifference(ctx context.Context, v *remote.Version, local *object.Info) (string, error) {
	source, err := b.Source.Open(ctx, v)
	if errors.Is(err, remote.ErrArchived) { // The listings have the same ETag.
		a, err := b.stat(ctx, v)
		if err != nil {
			return "", err
		}
		return AttributeDifference(a, local), nil
	} else if err != nil {
		return "", err
	}
	defer source.Close()
	if text := AttributeDifference(source.Attributes, local); text != "" {
		return text, nil
	}
	// Garage reports the composite checksum of a multipart object as if it were a checksum of the data.
	if sum := source.Checksum; sum != nil && (sum.Composite || v.PartCount() == 0) && slices.ContainsFunc(local.Checksums, func(c metadata.Checksum) bool {
		return c.Algorithm == sum.Algorithm && c.Composite == sum.Composite && !bytes.Equal(c.Value, sum.Value)
	}) {
		return "the checksum differs", nil
	}
	if same, err := b.SameData(ctx, source, local); err != nil || same {
		return "", err
	}
	return "the data differs", nil
}

// HasSameData reports whether a version of the source has the data of a local one. If only their ETags
// differ, it reads both, because either ETag may not be an MD5.
func (b *Buckets) HasSameData(ctx context.Context, v *remote.Version, local *object.Info) (bool, error) {
	if v.Size != local.Size || v.ETag == local.ETag {
		return v.Size == local.Size, nil
	}
	data, err := b.Source.Open(ctx, v)
	if err != nil {
		return false, err
	}
	defer data.Close()
	return b.SameData(ctx, data, local)
}

// SameData reports whether a local version has the data that source yields.
func (b *Buckets) SameData(ctx context.Context, source io.Reader, local *object.Info) (bool, error) {
	want, got := sha256.New(), sha256.New()
	if _, err := io.Copy(want, source); err != nil {
		return false, err
	}
	codec := transforms.Codec{Compression: b.Compression, Encryption: b.Encryption}
	o, err := b.Objects.Get(ctx, b.Local, local.Key, object.GetOptions{VersionID: &local.VersionID, Invert: codec.Inverter(&b.Local)})
	if err == nil {
		_, err = o.WriteTo(got)
		o.Close()
	}
	switch {
	case EndsWalk(ctx, err):
		return false, err
	case err != nil:
		return false, errs.E(op, errs.KindOf(err), "the local data cannot be read: "+adminapi.Explain(err))
	}
	return bytes.Equal(want.Sum(nil), got.Sum(nil)), nil
}
