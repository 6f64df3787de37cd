package remote

import (
	"bytes"
	"context"
	"encoding/xml"
	"errors"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/textenc"
)

// Bucket is a bucket of a remote. It is safe for concurrent use.
type Bucket struct {
	Reader
	Name       string
	Region     string
	MinIO      bool              // the remote is a MinIO server
	Silo       bool              // the remote is known to be Silo, a fork of MinIO
	Versioning bucket.Versioning // when the bucket was opened
	Latency    time.Duration     // duration of one small request
	// OmitAttributes makes KeysIn leave out Version.Listed, which halves the work for MinIO. Set it before
	// the first listing.
	OmitAttributes bool

	client      *Client
	url         string       // ends with a slash
	listing     atomic.Int64 // see ListingTime
	currentOnly atomic.Bool  // see CurrentOnly
}

// OpenBucket looks up a bucket.
func (c *Client) OpenBucket(ctx context.Context, name string) (_ *Bucket, err error) {
	b := &Bucket{Name: name, client: c}
	b.Reader = s3Reader{b}
	defer func() {
		if err != nil {
			err = &errs.Error{Op: op, Kind: errs.KindOf(err), Msg: "cannot read the bucket " + name + ": " + errs.Public(err), Err: errors.Unwrap(err)}
		}
	}()
	if b.MinIO, err = c.IsMinIO(ctx); err != nil {
		return nil, err
	}
	var raw []byte
	err = b.inRegion(ctx, func() (err error) {
		started := time.Now()
		raw, err = b.Document(ctx, "versioning", "VersioningConfiguration")
		b.Latency = min(time.Since(started), time.Second)
		return err
	})
	if err != nil {
		return nil, err
	}
	var config struct{ Status string }
	if raw != nil {
		if err := xml.Unmarshal(raw, &config); err != nil {
			return nil, errs.E(op, errs.Unavailable, "the versioning state is malformed")
		}
	}
	b.Versioning = map[string]bucket.Versioning{"Enabled": bucket.Enabled, "Suspended": bucket.Suspended}[config.Status]
	return b, nil
}

// Document returns a configuration of the bucket, such as "lifecycle", as the remote sends it. It
// returns nil if the bucket has none or the remote does not support it. root is the name of the XML
// element, or "" for JSON; some stores respond to an unknown subresource with a listing. Any other
// response, such as a proxy's HTML page, is an error, because it does not show that the setting is absent.
func (b s3Reader) Document(ctx context.Context, subresource, root string) ([]byte, error) {
	_, body, err := b.client.fetch(ctx, request{url: b.url, region: b.Region, query: url.Values{subresource: {""}}})
	switch {
	case subresource == "policy" && responseOf(err).Status == http.StatusMethodNotAllowed:
		// https://docs.aws.amazon.com/AmazonS3/latest/API/API_GetBucketPolicy.html
		return nil, errs.E(op, errs.Denied, "the remote responded with MethodNotAllowed: use credentials of the bucket owner's account")
	case errs.Is(err, errs.NotFound) && responseOf(err).Code == "",
		errs.Is(err, errs.Unsupported) && responseOf(err).Code == "" && strings.Contains(responseOf(err).Header.Get("Content-Type"), "html"):
		return nil, errNotS3(subresource)
	case errs.Is(err, errs.Unsupported), errs.Is(err, errs.NotFound) && responseOf(err).Code != "NoSuchBucket":
		return nil, nil
	case subresource == "versioning" && b.client.AssumeUnversioned && errs.Is(err, errs.Denied):
		return nil, nil
	case err != nil:
		return nil, err
	}
	if body, err = textenc.Decode(body); err != nil {
		return nil, errNotS3(subresource)
	}
	body = bytes.TrimSpace(body)
	switch found := rootElement(body); {
	case root == "" && bytes.HasPrefix(body, []byte("{")), root != "" && found == root:
		return body, nil
	case subresource == "publicAccessBlock" && found == "Block"+root: // Ceph 16 misnames the element.
		return bytes.ReplaceAll(body, []byte(found), []byte(root)), nil
	case len(body) == 0, strings.HasPrefix(found, "ListBucket"):
		return nil, nil
	}
	return nil, errNotS3(subresource)
}

func errNotS3(subresource string) error {
	return errs.E(op, errs.Invalid,
		"the response to ?"+subresource+" is neither that setting nor an S3 error: check the remote's URL and any proxy in front of it")
}

// Owner returns the canonical ID of the bucket's owner, or "" if the remote does not reveal it.
func (b *Bucket) Owner(ctx context.Context) (string, error) {
	document, err := b.Document(ctx, "acl", "AccessControlPolicy")
	if err != nil {
		return "", unlessUnsupported(ctx, err)
	}
	var acl struct {
		ID string `xml:"Owner>ID"`
	}
	_ = xml.Unmarshal(document, &acl) // A missing or malformed document names no owner.
	return acl.ID, nil
}

// rootElement returns the name of the first element of an XML document, or "".
func rootElement(document []byte) string {
	for d := xml.NewDecoder(bytes.NewReader(document)); ; {
		token, err := d.Token()
		if err != nil {
			return ""
		}
		if start, ok := token.(xml.StartElement); ok {
			return start.Name.Local
		}
	}
}

// Version is an object version or a delete marker.
type Version struct {
	Key          string
	ID           string // object.NullVersion in an unversioned bucket
	ModTime      time.Time
	ETag         string // without quotes
	Size         int64
	DeleteMarker bool
	// Age is the time since ModTime by the remote's clock, to within a second. Only Current and
	// DateMarker set it, and only if the remote reports both times.
	Age time.Duration
	// Listed holds the user metadata, tags, lock and storage class if the listing includes them, as
	// MinIO's does. Otherwise it is nil.
	Listed *Attributes
	// ReplicationStatus is set only by a MinIO volume. It is a word such as PENDING or, for each
	// replication target, "ARN=WORD;".
	ReplicationStatus string
	// Err is set in the only entry of a key whose versions cannot be determined.
	Err error
	// Handle, if set, lets the Reader that listed the version find its data.
	Handle any
}
