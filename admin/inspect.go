package admin

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/object"
)

// Inspector reports where an object is stored. *object.Store implements it.
type Inspector interface {
	Inspect(ctx context.Context, bucket, key string, verify bool) (*object.Inspection, error)
}

// ObjectReport is the response of GET /-/admin/v1/object.
type ObjectReport struct {
	Bucket    string        `json:"bucket"`
	Key       string        `json:"key"`
	VersionID string        `json:"version_id"`
	Size      int64         `json:"size"`
	ETag      string        `json:"etag"`
	Modified  time.Time     `json:"last_modified"`
	Class     string        `json:"storage_class"`
	Parts     int           `json:"parts,omitempty"`
	Profile   string        `json:"profile"`
	DataID    string        `json:"data_id"`
	Partition uint32        `json:"partition"`
	Ballot    string        `json:"ballot"`
	Verified  bool          `json:"verified"` // every shard was read
	Whole     bool          `json:"whole"`    // every row and shard is present on its drive
	Rows      []RowReport   `json:"rows"`
	Shards    []ShardReport `json:"shards"`
}

// RowReport is the state of the object's metadata record on one drive.
type RowReport struct {
	Drive uint16 `json:"drive"`
	Path  string `json:"path,omitempty"`
	State string `json:"state"` // ok, behind, offline
}

// ShardReport is the state of one shard.
type ShardReport struct {
	Part   int    `json:"part,omitempty"`
	Chunk  int    `json:"chunk"`
	Index  int    `json:"index"`
	Drive  uint16 `json:"drive"`
	Path   string `json:"path,omitempty"`
	State  string `json:"state"` // present, verified, missing, corrupt, offline
	Bytes  int64  `json:"bytes"`
	Detail string `json:"detail,omitempty"`
	// Annotation is the name of the annotation that the shard belongs to, if any.
	Annotation string `json:"annotation,omitempty"`
}

func (h *Handler) object(r *http.Request) (*ObjectReport, error) {
	q := r.URL.Query()
	return h.inspect(r, &ObjectRequest{Bucket: q.Get("bucket"), Key: q.Get("key")}, false)
}

// ObjectRequest is the body of POST object/verify.
type ObjectRequest struct {
	Bucket string `json:"bucket"`
	Key    string `json:"key"`
}

// verifyObject reads every shard of an object. It is a POST because it queues repairs for any
// damage.
func (h *Handler) verifyObject(r *http.Request, q *ObjectRequest) (*ObjectReport, error) {
	return h.inspect(r, q, true)
}

func (h *Handler) inspect(r *http.Request, q *ObjectRequest, verify bool) (*ObjectReport, error) {
	if q.Bucket == "" || q.Key == "" {
		return nil, errs.E("admin.object", errs.Invalid, "bucket and key are required")
	}
	in, err := h.Inspector.Inspect(r.Context(), q.Bucket, q.Key, verify)
	if err != nil {
		return nil, err
	}
	return objectReport(q.Bucket, q.Key, verify, in, h.Drives.Status()), nil
}

func objectReport(bucket, key string, verify bool, in *object.Inspection, paths []node.PathStatus) *ObjectReport {
	at := map[uint16]string{}
	for _, p := range paths {
		if p.Known {
			at[p.Num] = p.Path
		}
	}
	o := &ObjectReport{Bucket: bucket, Key: key, VersionID: in.Info.VersionID, Size: in.Info.Size, ETag: in.Info.ETag,
		Modified: in.Info.ModTime, Class: in.Info.Class, Parts: in.Info.PartCount, Profile: in.Profile, DataID: in.DataID,
		Partition: in.Partition, Ballot: in.Ballot, Verified: verify, Whole: true, Rows: []RowReport{}, Shards: []ShardReport{}}
	for _, row := range in.Rows {
		state := "ok"
		switch {
		case row.Offline:
			state = "offline"
		case row.Behind || !row.Present:
			state = "behind"
		}
		o.Whole = o.Whole && state == "ok"
		o.Rows = append(o.Rows, RowReport{Drive: row.Drive, Path: at[row.Drive], State: state})
	}
	for _, s := range in.Shards {
		state := shardStates[s.Status]
		o.Whole = o.Whole && (s.Status == object.ShardPresent || s.Status == object.ShardVerified)
		o.Shards = append(o.Shards, ShardReport{Part: s.Part, Chunk: s.Chunk, Index: s.Index, Drive: s.Drive, Path: at[s.Drive],
			State: state, Bytes: s.Bytes, Detail: s.Err, Annotation: s.Annotation})
	}
	slices.SortStableFunc(o.Shards, func(a, b ShardReport) int {
		return cmp.Or(cmp.Compare(a.Annotation, b.Annotation), cmp.Compare(a.Part, b.Part),
			cmp.Compare(a.Chunk, b.Chunk), cmp.Compare(a.Index, b.Index))
	})
	return o
}

var shardStates = map[object.ShardStatus]string{
	object.ShardPresent: "present", object.ShardVerified: "verified", object.ShardMissing: "missing",
	object.ShardCorrupt: "corrupt", object.ShardOffline: "offline",
}
