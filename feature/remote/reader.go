package remote

import (
	"context"
	"errors"
	"io"
	"iter"
)

// Reader reads the settings and objects of a bucket. s3Reader documents the methods, and implements
// them with requests. Package miniovolume implements them with the files of a stopped MinIO server.
type Reader interface {
	Document(ctx context.Context, subresource, root string) ([]byte, error)
	KeysIn(ctx context.Context, r Range) iter.Seq2[[]Version, error]
	ListKey(ctx context.Context, key string) ([]Version, error)
	Current(ctx context.Context, key string) (*Version, error)
	Exists(ctx context.Context, key, id string) (bool, error)
	CheckPermissions(ctx context.Context, v *Version, locks bool) error
	Stat(ctx context.Context, v *Version) (*Attributes, error)
	Parts(ctx context.Context, v *Version) ([]Part, error)
	Open(ctx context.Context, v *Version) (*Object, error)
}

type s3Reader struct{ *Bucket }

// IsLive reports whether the bucket belongs to a running server. If not, only the methods that use
// its Reader are available.
func (b *Bucket) IsLive() bool { return b.client != nil }

// ErrPermanent marks an error of a Reader that another attempt would repeat.
var ErrPermanent = errors.New("the source cannot be read")

// Object is a version that is open for reading. It is not safe for concurrent use.
type Object struct {
	*Attributes
	// Body yields exactly the listed number of bytes. Use it through the methods of Object.
	Body io.ReadCloser
	// StrictETag means that the ETag is known to be the MD5 of the data, or of the parts' MD5s.
	StrictETag bool
	// VerifiedBy, if set, is a note on how Body verifies data whose ETag is not a digest.
	VerifiedBy string
	// ReplicationStatus is the header X-Amz-Replication-Status of a running server.
	ReplicationStatus string

	err error
}

// Read implements io.Reader.
func (o *Object) Read(p []byte) (n int, err error) {
	if o.err != nil {
		return 0, o.err
	}
	if n, err = o.Body.Read(p); !errors.Is(err, io.EOF) {
		o.err = err
	}
	return n, err
}

// Err returns the error that Read has failed with, or nil.
func (o *Object) Err() error { return o.err }

// Close releases the connection or the files.
func (o *Object) Close() { _ = o.Body.Close() } // They were only read.
