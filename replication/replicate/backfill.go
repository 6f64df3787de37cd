package replicate

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"hash/fnv"
	"maps"
	"slices"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/parallel"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
)

// A backfill lists a bucket and marks its versions for one destination. It runs on the leader, after
// every change of the rules if one of them includes existing objects, and after a resync.

// saveEvery is the interval at which a backfill stores its position.
const saveEvery = 10 * time.Second

// backfillRecord is the stored state of one destination, in bucket.BackfillDocument.
type backfillRecord struct {
	// Bucket and Epoch identify the rules for which the backfill ran. Every change of the rules starts
	// a new bucket epoch.
	Bucket uint64 `json:"bucket"`
	Epoch  uint64 `json:"epoch"`
	Resync string `json:"resync,omitempty"` // identifies the last resync that was requested
	All    bool   `json:"all,omitempty"`    // that resync has not finished
	After  string `json:"after,omitempty"`  // the last key that was marked
	Done   bool   `json:"done,omitempty"`
	// Began is when the unfinished backfill started. Its marks are pending since then, so that a backfill
	// that continues after an outage does not replace the objects that clients have written since.
	Began time.Time `json:"began,omitzero"`
	// Readded is the bucket.ReplicationRule.Readded for which all versions have been or are being sent.
	Readded string `json:"readded,omitempty"`
	// Replicas means that the backfill includes replicas. Those from before cluster version 4 do not.
	Replicas bool                    `json:"replicas,omitempty"`
	State    bucket.DestinationState `json:"state,omitzero"`
}

func recordsOf(c *bucket.Config) map[string]backfillRecord {
	records := map[string]backfillRecord{}
	if json.Unmarshal(c.Document(bucket.BackfillDocument), &records) != nil || records == nil {
		return map[string]backfillRecord{} // The backfills start over.
	}
	return records
}

// backfillsOf returns the unfinished backfills of b by destination. A backfill that has ignored
// replicas starts over.
func backfillsOf(b object.Bucket) map[string]backfillRecord {
	rules := b.Config.Replication()
	if rules == nil {
		return nil
	}
	records, due := recordsOf(b.Config), map[string]backfillRecord{}
	for i := range rules.Rules {
		rule := &rules.Rules[i]
		r := records[rule.Destination()]
		if r.Bucket != b.ID || r.Epoch != b.Epoch {
			r = backfillRecord{Bucket: b.ID, Epoch: b.Epoch, Resync: r.Resync, All: r.All, Readded: r.Readded, Began: r.Began}
		}
		if rule.Existing && rule.Readded != r.Readded { // The destination's old marks are unreliable.
			r = backfillRecord{Bucket: b.ID, Epoch: b.Epoch, Resync: r.Resync, All: true, Readded: rule.Readded}
		}
		if !r.Replicas && b.Versioning != object.Unversioned {
			if r.Replicas = true; !r.All {
				r.Done, r.After = false, ""
			}
		}
		if !rule.Disabled && (r.All || rule.Existing && !r.Done) {
			due[rule.Destination()] = r
		}
	}
	return due
}

// changeRecord changes the stored state of one destination, and removes those of deleted rules.
func (s *Sender) changeRecord(ctx context.Context, b object.Bucket, destination string, change func(*bucket.Config, *backfillRecord) error) error {
	return s.store.ChangeBucketConfig(ctx, b, bucket.BackfillDocument, func(c *bucket.Config) ([]byte, error) {
		records := recordsOf(c)
		r := records[destination]
		if err := change(c, &r); err != nil {
			return nil, err
		}
		records[destination] = r
		configured := destinationsOf(object.Bucket{Config: c})
		maps.DeleteFunc(records, func(d string, _ backfillRecord) bool { return !slices.Contains(configured, d) })
		return json.Marshal(records)
	})
}

// Resync sends every version that matches a rule to a destination again, including replicas unless
// the rule skips them. It accepts a destination bucket with a new ID. It returns once the request is stored.
// The watermark is unknown until all versions are delivered. The versions of a key with a withheld
// deletion fail; see ForgetWithheld.
func (s *Sender) Resync(ctx context.Context, b object.Bucket, destination string) error {
	if !slices.Contains(destinationsOf(b), destination) {
		return errs.E("replicate.Resync", errs.NotFound, "the bucket has no replication rule with the destination "+destination)
	}
	id := rand.Text()
	return s.changeRecord(ctx, b, destination, func(_ *bucket.Config, r *backfillRecord) error {
		*r = backfillRecord{Bucket: b.ID, Epoch: b.Epoch, Resync: id, All: true, Readded: r.Readded, Began: s.env.Now()}
		return nil
	})
}

// RetryFailed makes the failed deliveries to a destination pending again, and returns their number.
func (s *Sender) RetryFailed(ctx context.Context, b object.Bucket, destination string) (n int, err error) {
	err = s.eachIndexed(ctx, b, func(keys []string) error {
		counts := make([]int, len(keys))
		err := parallel.Try(len(keys), maxConcurrentReads, func(i int) (err error) {
			counts[i], err = s.marks.Mark(ctx, addressOf(b.ID, keys[i]), destination, object.MarkFailed)
			return err
		})
		for _, c := range counts {
			n += c
		}
		return err
	})
	return n, err
}

// backfill runs each unfinished backfill for saveEvery, until all have finished.
func (s *Sender) backfill(ctx context.Context) error {
	for worked := true; worked && s.leads() && ctx.Err() == nil; {
		worked = false
		var fails []error
		for _, b := range s.marks.Buckets() {
			for destination, r := range s.planOf(b).backfills {
				err := s.backfillStep(ctx, b, destination, r)
				fails, worked = append(fails, err), worked || err == nil
			}
		}
		if err := errors.Join(fails...); err != nil && !worked {
			return err
		}
	}
	return nil
}

func (s *Sender) backfillStep(ctx context.Context, b object.Bucket, destination string, r backfillRecord) error {
	if r.Began.IsZero() {
		r.Began = s.env.Now()
		if err := s.saveBackfill(ctx, b, destination, r); err != nil {
			return err
		}
	}
	marks := s.marks.Backdated(r.Began)

	// After the fence, every write is either marked by its own commit or visible to the listing.
	if err := s.marks.Fence(ctx, b); err != nil {
		return err
	}
	resync := fnv.New64a()
	resync.Write([]byte(r.Resync + "/" + r.Readded))
	mark := func(a metadata.Address) (int, error) {
		if r.All {
			return marks.Resync(ctx, a, destination, resync.Sum64()|1)
		}
		return marks.Mark(ctx, a, destination, object.MarkExisting)
	}
	for began, start := time.Now(), r.After; !r.Done && time.Since(began) < saveEvery; {
		keys, more, err := s.marks.Keys(ctx, b, r.After)
		if err == nil {
			err = parallel.Try(len(keys), maxConcurrentReads, func(i int) error {
				_, err := mark(addressOf(b.ID, keys[i]))
				return err
			})
		}
		if err != nil && r.After == start {
			return err
		} else if err != nil {
			break // Store the position. The next step starts with the page that failed.
		}
		if r.Done = !more; len(keys) > 0 {
			r.After = keys[len(keys)-1]
		}
	}
	if r.Done {
		r.All, r.After = false, ""
		r.Began = time.Time{}
	}
	return s.saveBackfill(ctx, b, destination, r)
}

// saveBackfill stores the progress of a backfill.
func (s *Sender) saveBackfill(ctx context.Context, b object.Bucket, destination string, r backfillRecord) error {
	return s.changeRecord(ctx, b, destination, func(_ *bucket.Config, stored *backfillRecord) error {
		if stored.Resync == r.Resync { // Otherwise a new resync has replaced this backfill.
			next := r
			next.State = stored.State
			*stored = next
		}
		return nil
	})
}

// ForgetWithheld removes the withheld deletions of a destination. A resync can then send the older
// versions of these keys, which may replace the only copies of lost objects.
func (s *Sender) ForgetWithheld(ctx context.Context, b object.Bucket, destination string) error {
	return s.eachIndexed(ctx, b, func(keys []string) error {
		return parallel.Try(len(keys), maxConcurrentReads, func(i int) error {
			a := addressOf(b.ID, keys[i])
			k, err := s.marks.Backlog(ctx, a, 0, nil)
			if err != nil || !slices.Contains(k.Withheld, destination) {
				return err
			}
			return s.marks.ForgetWithheld(ctx, a, destination)
		})
	})
}

// backfillKey marks the existing versions of a key that the backfill may not have reached, and reads k
// again. Otherwise a new version could overtake them at a destination that orders versions by their
// arrival, and would have to be sent a second time to become current.
func (l *lane) backfillKey(ctx context.Context, a metadata.Address, k *object.KeyBacklog) error {
	if len(k.Versions) == 0 || k.Bucket.Versioning == object.Unversioned || k.Bucket.Config.Replication() == nil {
		return nil
	}
	// A resync sends every version again in any case.
	if r, running := l.s.planOf(k.Bucket).backfills[l.id.destination]; !running || r.All || string(a.Key) <= r.After {
		return nil
	}
	d, err := l.open(ctx, k.Bucket, k.Bucket.Config.Replication().EnabledRule(l.id.destination))
	if err != nil || d.Ordered() || d.LatestOnly() {
		return err
	}
	if _, err = l.s.marks.Mark(ctx, a, l.id.destination, object.MarkExisting); err == nil {
		*k, err = l.s.marks.Backlog(ctx, a, object.MaxAcks-1, l.sends)
	}
	if err != nil {
		return Unreadable(err)
	}
	return nil
}
