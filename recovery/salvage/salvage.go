package salvage

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/crypt"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/bufpool"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/keys/kms"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/object/compress"
	"github.com/ostraka/ostraka/object/transforms"
	"github.com/ostraka/ostraka/recovery/backup"
)

// workers is the number of versions that are copied at a time.
const workers = 8

// unknownBucket starts the name of a bucket whose name is lost. Its ID follows. A real bucket name
// cannot start with an underscore.
const unknownBucket = "_bucket-"

// Options configures Run. Drives, Target, Report and Warn are required.
type Options struct {
	Drives, MetadataDirs []string
	// Bucket, if set, selects one bucket by name. Prefix selects the keys that start with it.
	Bucket, Prefix string
	// MasterKeyFile, WrappingKeys, KMS and CustomerKeys supply the keys that are not on the drives.
	MasterKeyFile string
	WrappingKeys  config.WrappingKeys
	KMS           *kms.Service
	CustomerKeys  []crypt.Key
	// Backup, if set, supplies master keys. If no drive has a copy of the control plane, it also
	// supplies bucket names and named keys.
	Backup *backup.Backup
	Target Target
	// Report is called once for each version. An error ends the run. Report and Warn are never called
	// concurrently.
	Report func(*Line) error
	// Warn is called with each problem that does not concern a single version.
	Warn func(string)
}

// Status is the outcome for one version.
type Status string

// The outcomes.
const (
	Recovered Status = "recovered" // the data is verified, and the version is known to exist
	Uncertain Status = "uncertain" // the data is verified, but the version may be outdated
	Lost      Status = "lost"      // the data could not be read, so nothing was written
	Rejected  Status = "rejected"  // the target does not accept the version
)

// Line is the report on one version, annotation or piece of data without a record.
type Line struct {
	Status       Status `json:"status"`
	Reason       string `json:"reason,omitempty"` // set unless the status is Recovered
	Bucket       string `json:"bucket"`
	Key          string `json:"key"`
	VersionID    string `json:"version_id,omitempty"`
	Current      bool   `json:"current,omitempty"`
	DeleteMarker bool   `json:"delete_marker,omitempty"` // A delete marker has no data and no path.
	Annotation   string `json:"annotation,omitempty"`
	UploadID     string `json:"upload_id,omitempty"` // of a part without a record
	Part         uint32 `json:"part,omitempty"`
	// Path is the name at the target, relative to its directory or prefix.
	Path     string            `json:"path,omitempty"`
	Size     int64             `json:"size"`
	ETag     string            `json:"etag,omitempty"`
	Modified time.Time         `json:"modified,omitzero"`
	Headers  map[string]string `json:"headers,omitempty"`
	Metadata map[string]string `json:"metadata,omitempty"`
	Tags     map[string]string `json:"tags,omitempty"`
	// MayBeIntact means that the status is Lost, but that another drive or key may recover the version.
	MayBeIntact bool `json:"may_be_intact,omitempty"`
	// TagsDropped means that this run wrote the object, but its copy may lack the tags.
	TagsDropped bool `json:"tags_dropped,omitempty"`
}

// Summary counts the lines of a run.
type Summary struct {
	Recovered, Uncertain, Lost, Rejected int64
	Bytes                                int64 // of the recovered and uncertain lines
	// Incomplete is true if versions may exist that the report does not list, because too few drives
	// or records were readable.
	Incomplete bool
}

// Add counts one line.
func (s *Summary) Add(l *Line) {
	switch l.Status {
	case Lost:
		s.Lost++
		return
	case Rejected:
		s.Rejected++
		return
	case Recovered:
		s.Recovered++
	case Uncertain:
		s.Uncertain++
	}
	s.Bytes += l.Size
}

// run is the state of one call of Run.
type run struct {
	decoder
	o     *Options
	codec transforms.Codec
	// names is the control plane state that names the buckets, or nil.
	names    *cluster.State
	selected uint64 // the ID of Options.Bucket, or 0
	items    chan *item

	mu      sync.Mutex // guards summary and the callbacks
	summary Summary
}

// Run copies the selected versions from the drives to the target. A version that cannot be read, or
// that the target rejects, is reported and does not end the run. A failure of the whole target does.
// It is safe to repeat a run: a version that the target already has is reported again, and is not
// written again.
func Run(ctx context.Context, o Options) (_ Summary, err error) {
	if to, ok := o.Target.(*S3); ok {
		if err := to.connect(ctx); err != nil {
			return Summary{}, &errs.Error{Op: op, Kind: errs.Unavailable, Msg: "cannot access the target bucket", Err: err}
		}
	}
	src, err := openSource(ctx, &o)
	defer func() { err = errors.Join(err, src.close()) }()
	if err != nil {
		return Summary{}, err
	}
	buffers := bufpool.New(bufpool.Options{})
	defer buffers.Close()
	r := &run{decoder: decoder{src, erasure.NewCoders(buffers)}, o: &o, items: make(chan *item, workers)}
	if err := r.prepare(); err != nil {
		return Summary{}, err
	}
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	var running sync.WaitGroup
	for range workers {
		running.Go(func() {
			for it := range r.items {
				if err := r.copyItem(ctx, it); err != nil {
					stop(err)
				}
			}
		})
	}
	if r.findVersions(ctx) {
		r.findCandidates(ctx)
	}
	close(r.items)
	running.Wait()
	return r.summary, errors.Join(context.Cause(ctx), r.coders.Wait(context.WithoutCancel(ctx)))
}

// prepare loads the keys and resolves the selected bucket.
func (r *run) prepare() (err error) {
	r.names = r.state
	if b := r.o.Backup; b != nil {
		if d := r.identified(); d != nil && d.Identity.Cluster != b.State.ClusterID {
			return errs.E(op, errs.Invalid, "the backup belongs to another deployment than the drives")
		}
		if r.names == nil {
			r.names = b.State
		}
	}
	if r.codec.Compression, err = compress.New(); err != nil {
		return err
	}
	if r.codec.Encryption, err = newKeeper(r.o, r.state); err != nil || r.o.Bucket == "" {
		return err
	}
	if digits, ok := strings.CutPrefix(r.o.Bucket, unknownBucket); ok {
		r.selected, _ = strconv.ParseUint(digits, 10, 64)
	} else if r.names != nil {
		b, _ := r.names.Bucket(r.o.Bucket)
		r.selected = b.ID
	}
	if r.selected == 0 {
		return errs.E(op, errs.NotFound,
			fmt.Sprintf("the drives have no bucket named %q; if bucket names are lost, pass --backup, or omit --bucket", r.o.Bucket))
	}
	return nil
}

// bucket returns the bucket with the given ID. If its name is lost, it returns a substitute and
// false.
func (r *run) bucket(id uint64) (bucket.Bucket, bool) {
	if r.names != nil {
		if b, ok := r.names.BucketByID(id); ok {
			return b, true
		}
	}
	return bucket.Bucket{ID: id, Name: unknownBucket + strconv.FormatUint(id, 10)}, false
}

func (r *run) selects(bucket uint64, key []byte) bool {
	return (r.selected == 0 || bucket == r.selected) && strings.HasPrefix(string(key), r.o.Prefix)
}

// findVersions submits the versions of all selected records. It reports whether records may be
// missing.
func (r *run) findVersions(ctx context.Context) (missing bool) {
	if missing = !r.hasAllQuorums(); missing {
		r.incomplete("too few intact drives were given to find every record; data without a record is written to " + treeCandidates)
	}
	if absent := r.missingLostDrives(); len(absent) > 0 {
		r.incomplete(fmt.Sprintf("a data loss was accepted, and records may exist only on the retired drives %v, whose metadata was not given", absent))
	}
	var databases []metadata.KV
	for _, db := range r.databases {
		databases = append(databases, db.KV)
	}
	m := metadata.NewRowMerger(databases, r.selected, []byte(r.o.Prefix))
	defer m.Close()
	for a, copies, ok := m.Next(); ok && ctx.Err() == nil; a, copies, ok = m.Next() {
		if !r.selects(a.Bucket, a.Key) {
			continue
		}
		b, named := r.bucket(a.Bucket)
		unreadable := r.eachVersion(r.merge(a, copies), func(v version) bool {
			if v.uncertainty == "" && !named {
				v.uncertainty = reasonNoBucket
			}
			r.submitVersion(ctx, &b, string(a.Key), v)
			return ctx.Err() == nil
		})
		if unreadable > 0 {
			missing = true
			r.submit(ctx, &item{Line: Line{Status: Lost, MayBeIntact: true, Bucket: b.Name, Key: string(a.Key),
				Reason: fmt.Sprintf("the records of %d older versions are unreadable", unreadable)}})
		}
	}
	if m.Damaged() {
		r.incomplete("parts of the metadata are unreadable, so records may be missing")
	}
	return missing || m.Damaged() || len(r.restarted) > 0 || r.retainsShards
}

func (r *run) incomplete(why string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.summary.Incomplete = true
	r.warn(why)
}

// submitVersion submits a version and its annotations.
func (r *run) submitVersion(ctx context.Context, b *bucket.Bucket, key string, v version) {
	info := object.Describe(*b, key, v.Version, v.current)
	d := &object.Detached{Info: info, Version: v.Version, ReadStored: r.readStored, Invert: r.codec.Inverter(b, r.o.CustomerKeys...)}
	base := item{id: dataID(v.Version).String(), Line: Line{Status: Recovered, Reason: v.uncertainty, Bucket: b.Name, Key: key, VersionID: info.VersionID}}
	switch {
	case v.superseded:
		base.tree, base.suffix = treeCandidates, base.id
	case !v.current:
		base.tree, base.suffix = treeVersions, info.VersionID
	}
	if v.uncertainty != "" {
		base.Status = Uncertain
	}
	it := base
	it.Current, it.DeleteMarker, it.Size, it.ETag, it.Modified = v.current, info.DeleteMarker, v.Size, v.ETag, info.ModTime
	it.Headers, it.Metadata, it.Tags = fieldMap(v.Headers), fieldMap(v.Meta), fieldMap(v.Tags)
	if !info.DeleteMarker {
		it.write = d.WriteRange
	}
	r.submit(ctx, &it)
	for i := range v.Annotations {
		a, it := &v.Annotations[i], base
		it.tree, it.suffix, it.id = treeAnnotations, info.VersionID+"."+a.Name, a.Data.ID.String()
		it.Annotation, it.Size, it.ETag, it.Modified = a.Name, a.Size, a.ETag, time.Unix(0, a.ModTime).UTC()
		annotation := *d
		annotation.Version = &metadata.Version{Data: &a.Data, Size: a.Size}
		it.write = annotation.WriteRange
		r.submit(ctx, &it)
	}
}

func fieldMap(list []metadata.Field) map[string]string {
	m := make(map[string]string, len(list))
	for _, f := range list {
		m[f.Name] = f.Value
	}
	return m
}

func (r *run) submit(ctx context.Context, it *item) {
	select {
	case r.items <- it:
	case <-ctx.Done():
	}
}

// copyItem writes an item to the target and reports it. It fails only if the run must end.
func (r *run) copyItem(ctx context.Context, it *item) error {
	if it.write != nil && ctx.Err() == nil {
		var unreadable *sourceError
		var rejected *rejectedError
		if err := store(ctx, r.o.Target, it); errors.As(err, &unreadable) {
			it.MayBeIntact = !r.provesLoss(unreadable.cause, it.Status == Recovered)
			it.Status, it.Reason = Lost, unreadable.Error()
		} else if errors.As(err, &rejected) {
			it.Status, it.Reason, it.TagsDropped = Rejected, rejected.reason, false
		} else if err != nil && ctx.Err() == nil {
			return &errs.Error{Op: op, Kind: errs.Unavailable, Err: err,
				Msg: fmt.Sprintf("failed to write %q of bucket %s to the target; fix the cause and run the command again", it.Key, it.Bucket)}
		}
	}
	if ctx.Err() != nil {
		return nil // An interrupted read does not show that the version is lost.
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.summary.Add(&it.Line); it.TagsDropped {
		r.warn(fmt.Sprintf("the target has not accepted the tags of %q; they are in the report", it.Path))
	}
	return r.o.Report(&it.Line)
}
