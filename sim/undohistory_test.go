package sim

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/ostraka/ostraka/object"
)

// This file records the past of a bucket, so that anything that reads or restores an earlier time can
// be compared with it. The recorder knows nothing about versions or their times. It only lists the
// bucket while no write is running.

// pastState is the content of a bucket at one moment.
type pastState struct {
	at    time.Time
	etags map[string]string // of the keys that existed
	// unknown holds the keys with a failed write, which may still have taken effect before this moment.
	unknown map[string]bool
}

// difference describes how the given ETags by key differ from the state, or returns "".
func (p pastState) difference(etags map[string]string) string {
	keys := slices.Concat(slices.Collect(maps.Keys(p.etags)), slices.Collect(maps.Keys(etags)))
	slices.Sort(keys)
	for _, key := range keys {
		if !p.unknown[key] && etags[key] != p.etags[key] {
			return fmt.Sprintf("%s has the ETag %q, but had %q at %v", key, etags[key], p.etags[key], p.at.UTC())
		}
	}
	return ""
}

// historyRecorder records the states of replicatedBucket at one site.
type historyRecorder struct {
	site *site
	now  func() time.Time // the time on the site's clocks

	states  []pastState // oldest first
	unknown map[string]bool
}

func newHistoryRecorder(x *site, now func() time.Time) *historyRecorder {
	return &historyRecorder{site: x, now: now, unknown: map[string]bool{}}
}

// wrote must be called with the result of each write that adds a version or a delete marker. A
// successful write decides the outcome of the earlier ones.
func (h *historyRecorder) wrote(key string, err error) { h.unknown[key] = err != nil }

// record adds the present state. No write may be running or awaiting replication.
func (h *historyRecorder) record() {
	sleep(time.Second)
	state := pastState{at: h.now(), unknown: maps.Clone(h.unknown)}
	state.etags = h.list()
	sleep(time.Second)
	h.states = append(h.states, state)
	h.site.w.tracef("recorded %+v", state)
}

// list returns the ETags of the current objects.
func (h *historyRecorder) list() map[string]string {
	etags := map[string]string{}
	h.site.must("listing the bucket", func(ctx context.Context, s *server) error {
		page, err := s.store.List(ctx, replicatedBucket, object.ListOptions{Limit: object.MaxListKeys})
		clear(etags)
		for _, o := range page.Objects {
			etags[o.Key] = o.ETag
		}
		return err
	})
	return etags
}

// read is like list, but computes the ETags from the data.
func (h *historyRecorder) read() map[string]string {
	etags := h.list()
	for _, key := range slices.Sorted(maps.Keys(etags)) {
		h.site.must("reading "+key, func(ctx context.Context, s *server) error {
			o, err := s.store.Get(ctx, replicatedBucket, key, object.GetOptions{})
			if err != nil {
				return err
			}
			var data bytes.Buffer
			_, err = o.WriteTo(&data)
			etags[key] = etagOf(data.Bytes())
			return errors.Join(err, o.Close())
		})
	}
	return etags
}
