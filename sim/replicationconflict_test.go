package sim

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/replication/replicate"
)

// failoverData is the data that a client writes at the mirror. No change of a source has it.
const failoverData = "written after the failover"

// checkConflict examines the mirror's object as the real transport does. It fails the run if a single
// server takes one of its own copies for a client's. Two senders of a cluster can rarely do that.
func (l mirrorLink) checkConflict(ctx context.Context, t *replicate.Transfer) error {
	from := l.s.w.site
	if !t.HasWaited() || from.pair.mutation != "" {
		return nil
	}
	if from.cut.Load() {
		return errLink
	}
	var found object.Info
	var age time.Duration
	err := l.arrive(ctx, func(ctx context.Context, to *server) error {
		o, err := to.store.Head(ctx, t.Rule.Bucket, t.Key, object.GetOptions{})
		if err == nil {
			found = o.Info
			age = to.now().Sub(found.ModTime)
		} else if !errors.Is(err, object.ErrNoSuchKey) {
			return err
		}
		return nil
	}, func() {})
	if err != nil || found.ETag == "" {
		return err
	}

	id := object.NewCopyID(found.ETag, found.Size)
	isSent := func(sent object.Content) bool { return sent.ETag == found.ETag }
	if t.MayReplace(id, found.ModTime, age) || t.Version != nil && t.Version.ETag == found.ETag || slices.ContainsFunc(t.Delayed, isSent) {
		return nil
	}
	from.w.count("conflict")
	if found.ETag != etagOf([]byte(failoverData)) && from.w.grid == nil && len(t.Delayed) < object.MaxUnresolved {
		from.w.failf("the sender takes its own copy of %s for a client's", t.Key)
	}
	return t.Conflict(id, "another writer has changed the object")
}

// A source fails with pending changes, and returns after clients have written the same keys at its mirror.
// The clocks of the sites differ by up to two hours.
func TestSimReplicationAfterFailover(t *testing.T) {
	skipIfShort(t)
	for seed := uint64(1); seed <= 3; seed++ {
		_, problems := playPair(t, seed, false, "", failOverToMirror)
		for _, problem := range problems {
			t.Errorf("seed %d: %s", seed, problem)
		}
	}
}

func failOverToMirror(p *pair) {
	source := p.sites[0]
	mirror := p.sites[1]
	forKeys := func(x *site, what string, f func(ctx context.Context, s *server, key string) error) {
		for i := range 3 {
			x.must(what, func(ctx context.Context, s *server) error { return f(ctx, s, "key-"+strconv.Itoa(i)) })
		}
	}
	put := func(data []byte) func(context.Context, *server, string) error {
		return func(ctx context.Context, s *server, key string) error {
			_, err := s.store.Put(ctx, mirroredBucket, key, bytes.NewReader(data), object.PutOptions{Size: int64(len(data))})
			return err
		}
	}

	for range 10 {
		sleep(time.Second)
		source.write(true)
	}
	source.cut.Store(true)
	sleep(2 * time.Minute) // The late requests arrive.
	p.mu.Lock()
	p.counter++
	number := p.counter
	p.mu.Unlock()
	forKeys(source, "changing a key", put(body(uint32(number), 10)))
	if undo := source.w.fault(options{faults: []string{"power"}}); undo != nil {
		undo()
	}
	source.w.pursue()
	sleep(time.Minute)
	forKeys(mirror, "writing at the mirror", put([]byte(failoverData)))
	source.cut.Store(false)
	sleep(3 * time.Minute)

	source.must("waiting for the conflicts", func(ctx context.Context, s *server) error {
		err := source.wait(ctx, s, mirroredBucket)
		if err == nil {
			source.w.failf("a wait has succeeded despite the conflicts")
		} else if errs.Is(err, errs.Precondition) {
			return nil
		}
		return err
	})
	forKeys(mirror, "reading at the mirror", func(ctx context.Context, s *server, key string) error {
		_, data, err := readVersion(ctx, s, mirroredBucket, key, object.NullVersion)
		if err == nil && string(data) != failoverData {
			mirror.w.failf("the returning source has replaced %s", key)
		}
		return err
	})
	// The comparison at the end of the run resolves the conflicts for the source.
}
