package admin

import (
	"cmp"
	"context"
	"net/http"
	"slices"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/object"
)

// Inspector reports where an object is stored. *object.Store implements it.
type Inspector interface {
	InspectWithMarker(ctx context.Context, bucket, key string, verify bool) (*object.Inspection, error)
}

func (h *Handler) object(r *http.Request) (*adminapi.ObjectReport, error) {
	q := r.URL.Query()
	return h.inspect(r, &adminapi.ObjectRequest{Bucket: q.Get("bucket"), Key: q.Get("key")}, false)
}

// verifyObject reads every shard of an object. It is a POST because it queues repairs for any
// damage.
func (h *Handler) verifyObject(r *http.Request, q *adminapi.ObjectRequest) (*adminapi.ObjectReport, error) {
	return h.inspect(r, q, true)
}

func (h *Handler) inspect(r *http.Request, q *adminapi.ObjectRequest, verify bool) (*adminapi.ObjectReport, error) {
	if q.Bucket == "" || q.Key == "" {
		return nil, errs.E("admin.object", errs.Invalid, "bucket and key are required")
	}
	in, err := h.Inspector.InspectWithMarker(r.Context(), q.Bucket, q.Key, verify)
	if err != nil {
		return nil, err
	}
	return objectReport(q.Bucket, q.Key, verify, in, h.Drives.Status()), nil
}

func objectReport(bucket, key string, verify bool, in *object.Inspection, paths []node.PathStatus) *adminapi.ObjectReport {
	at := map[uint16]string{}
	for _, p := range paths {
		if p.Known {
			at[p.Num] = p.Path
		}
	}
	o := &adminapi.ObjectReport{Bucket: bucket, Key: key, VersionID: in.Info.VersionID, Size: in.Info.Size, ETag: in.Info.ETag,
		Modified: in.Info.ModTime, Class: in.Info.Class, Parts: in.Info.PartCount, Profile: in.Profile, DataID: in.DataID,
		Partition: in.Partition, Ballot: in.Ballot, Verified: verify, Whole: true, Rows: []adminapi.RowReport{}, Shards: []adminapi.ShardReport{}}
	o.DeleteMarker = in.Info.DeleteMarker
	for _, row := range in.Rows {
		state := "ok"
		switch {
		case row.Offline:
			state = "offline"
		case row.Behind || !row.Present:
			state = "behind"
		}
		o.Whole = o.Whole && state == "ok"
		o.Rows = append(o.Rows, adminapi.RowReport{Drive: row.Drive, Path: at[row.Drive], State: state})
	}
	for _, s := range in.Shards {
		state := shardStates[s.Status]
		o.Whole = o.Whole && (s.Status == object.ShardPresent || s.Status == object.ShardVerified)
		o.Shards = append(o.Shards, adminapi.ShardReport{Part: s.Part, Chunk: s.Chunk, Index: s.Index, Drive: s.Drive, Path: at[s.Drive],
			State: state, Bytes: s.Bytes, Detail: s.Err, Annotation: s.Annotation})
	}
	slices.SortStableFunc(o.Shards, func(a, b adminapi.ShardReport) int {
		return cmp.Or(cmp.Compare(a.Annotation, b.Annotation), cmp.Compare(a.Part, b.Part),
			cmp.Compare(a.Chunk, b.Chunk), cmp.Compare(a.Index, b.Index))
	})
	return o
}

var shardStates = map[object.ShardStatus]string{
	object.ShardPresent: "present", object.ShardVerified: "verified", object.ShardMissing: "missing",
	object.ShardCorrupt: "corrupt", object.ShardOffline: "offline",
}
