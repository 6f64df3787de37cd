package sim

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/policy"
	"github.com/ostraka/ostraka/upkeep/lifecycle"
	"github.com/ostraka/ostraka/upkeep/notify"
)

// This file holds the background operations and bucket settings of the contention simulation. The
// real jobs run, but would rarely hit a race, so clients also call the jobs' operations.

const (
	expiringTag   = "short"
	contentionDay = bucket.Day(time.Second)
	coldClass     = "STANDARD_IA"
)

// classProfile implements object.Config.ClassProfile. Clients switch the profile of coldClass back and
// forth, so that there is always data to re-encode.
func (c *contention) classProfile(class string) (erasure.Profile, bool) {
	return erasure.Profile{Data: 1, Parity: 2}, class == coldClass && c.recast.Load()
}

// Target implements notify.Targets.
func (c *contention) Target(arn, _ string) (string, notify.Target, error) { return arn, c, nil }

// Send implements notify.Target. Every delivery makes the notifier change the record with AckEvents.
func (c *contention) Send(context.Context, []byte) error {
	c.w.count("event delivered")
	return nil
}

// recordLifecycle replaces the lifecycle job of a process, which has not started yet, with one whose
// actions become part of the histories.
func (c *contention) recordLifecycle(s *server) {
	h := s.engine.Healer
	h.Parts.Aging = lifecycle.NewWorker(h.Env, recordedLifecycle{s.store.Store, c, s}, contentionDay, h.Config.ClockAhead)
}

type recordedLifecycle struct {
	*object.Store
	c *contention
	s *server
}

var errRoundEnded = errs.E("sim", errs.Busy, "the round has ended")

// act runs an action on a key, unless its round has ended.
func (l recordedLifecycle) act(bucketID uint64, name string, action func(*racedKey) error) error {
	var b *racedBucket
	ended := false
	l.c.locked(func() {
		b = l.c.buckets[slices.IndexFunc(l.c.buckets, func(b *racedBucket) bool { return b.handle.ID == bucketID })]
		ended, b.actions = b.ended, b.actions+1
	})
	defer l.c.locked(func() { b.actions-- })
	if ended {
		return errRoundEnded
	}
	return action(b.key(name))
}

// Expire implements lifecycle.Store.
func (l recordedLifecycle) Expire(ctx context.Context, list []object.Expiry) ([]object.Expired, []error) {
	gone, fails := make([]object.Expired, len(list)), make([]error, len(list))
	for i, x := range list {
		fails[i] = l.act(x.Address.Bucket, string(x.Address.Key), func(k *racedKey) error {
			basis := x.Basis
			if basis == nil { // The model needs the versions behind the sequence numbers.
				if basis = k.readRecord(ctx, l.s); basis == nil || basis.State != x.State {
					return errs.E("sim", errs.Conflict, "the key has changed")
				}
			}
			q := k.call(ctx, l.s, "Expire", "by the job "+describeExpiry(&x), func() error {
				some, failed := l.Store.Expire(ctx, []object.Expiry{x})
				gone[i] = some[0]
				return failed[0]
			})
			q.expired(&x, basis, gone[i])
			return q.err
		})
		l.c.w.addCount("expired by the lifecycle job", gone[i].Versions+gone[i].Markers+gone[i].Marked)
	}
	return gone, fails
}

// Transition implements lifecycle.Store.
func (l recordedLifecycle) Transition(
	ctx context.Context, a metadata.Address, known metadata.Ballot, seq uint64, class string, pace func(context.Context, int) error,
) (done bool, size int64, err error) {
	err = l.act(a.Bucket, string(a.Key), func(k *racedKey) error {
		basis := k.readRecord(ctx, l.s)
		if basis == nil || indexOfSeq(basis, seq) < 0 {
			return nil
		}
		q := k.call(ctx, l.s, "Transition", fmt.Sprintf("by the job %x to %q", seq, class), func() (err error) {
			done, size, err = l.Store.Transition(ctx, a, known, seq, class, pace)
			return err
		})
		was := storedAttributes(&basis.Versions[indexOfSeq(basis, seq)])
		q.transitioned(done, class, func(s *keyState) int { return s.index(was.versionName) })
		return q.err
	})
	l.c.w.countIf(done, "transitioned by the lifecycle job")
	return done, size, err
}

// AbortUpload implements lifecycle.Store.
func (l recordedLifecycle) AbortUpload(ctx context.Context, b object.Bucket, key, id string) error {
	return l.act(b.ID, key, func(k *racedKey) error {
		var uploads []*racedUpload
		l.c.locked(func() { uploads = k.uploads })
		i := slices.IndexFunc(uploads, func(u *racedUpload) bool { return u.id == id })
		if i < 0 {
			return errs.E("sim", errs.Busy, "the creation of the upload has not been acknowledged")
		}
		q := k.call(ctx, l.s, "AbortUpload", "by the job "+id, func() error { return l.Store.AbortUpload(ctx, b, key, id) })
		q.aborted(uploads[i])
		return q.err
	})
}

// beginLifecycle installs rules that act within the few seconds of a round.
func (r *racer) beginLifecycle() {
	tagged := &bucket.LifecycleFilter{Tag: &policy.Tag{Key: tagName, Value: expiringTag}}
	rules := bucket.Lifecycle{Rules: []bucket.LifecycleRule{
		{ID: "tagged", Status: bucket.RuleEnabled, Filter: tagged, Expiration: &bucket.LifecycleExpiration{Days: new(1)},
			NoncurrentVersionExpiration: &bucket.NoncurrentExpiration{NoncurrentDays: 1}},
		{ID: "all", Status: bucket.RuleEnabled, Filter: &bucket.LifecycleFilter{},
			Expiration:                     &bucket.LifecycleExpiration{ExpiredObjectDeleteMarker: new(true)},
			NoncurrentVersionExpiration:    &bucket.NoncurrentExpiration{NoncurrentDays: 2, NewerNoncurrentVersions: new(3)},
			AbortIncompleteMultipartUpload: &bucket.AbortIncompleteMultipart{DaysAfterInitiation: 2}},
		{ID: "cold", Status: bucket.RuleEnabled, Filter: &bucket.LifecycleFilter{ObjectSizeGreaterThan: new(int64(inlineLimit))},
			NoncurrentVersionTransitions: []bucket.NoncurrentTransition{{NoncurrentDays: 1, StorageClass: coldClass}}},
	}}
	q := r.send("SetBucketConfig", r.b.keys[0], "lifecycle", func(ctx context.Context, s *object.Store) error {
		return s.SetBucketConfig(ctx, r.b.handle, bucket.LifecycleDocument, rules.Document())
	})
	if q.err != nil {
		r.w.failf("a request failed although all nodes are online: %s", q.text)
	}
}

// endLifecycle checks that no concurrent change of the rules was lost, and removes them.
func (b *racedBucket) endLifecycle(s *server) {
	ctx, cancel := context.WithTimeout(s.ctx, time.Minute)
	defer cancel()
	for busy := true; busy && sleepCtx(ctx, 100*time.Millisecond); {
		b.c.locked(func() { b.ended, busy = true, b.actions > 0 })
	}
	now, err := s.store.LatestBucket(ctx, b.handle.Name)
	if err == nil {
		for _, id := range b.rules {
			if !slices.ContainsFunc(now.Config.Lifecycle().Rules, func(r bucket.LifecycleRule) bool { return r.ID == id }) {
				b.c.w.failf("%s has lost the acknowledged lifecycle rule %s", now.Name, id)
			}
		}
		err = s.store.Store.SetBucketConfig(ctx, now, bucket.LifecycleDocument, nil)
	}
	if err != nil {
		b.c.w.failf("remove the lifecycle rules of %s: %v", b.handle.Name, err)
	}
}

func (k *racedKey) address() metadata.Address {
	return metadata.Address{Kind: metadata.KindObject, Bucket: k.b.handle.ID, Key: []byte(k.name)}
}

// readRecord reads all versions of the key at one instant, as the jobs do before they decide. It
// returns nil if there are none, or if the read fails.
func (k *racedKey) readRecord(ctx context.Context, s *server) *object.Basis {
	w, a, l := k.b.c.w, k.address(), s.control.Layout()
	b, _ := s.control.BucketByID(a.Bucket)
	q := &request{k: k, text: "read the record", call: w.hist.begin()}
	view, err := s.meta.Read(ctx, l.Group(l.PartitionOf(a.Bucket, a.Key)), a,
		metadata.ReadOptions{BucketEpoch: b.Epoch, Query: metadata.Query{Below: ^uint64(0), Page: object.MaxListKeys}})
	if q.ret = w.hist.begin(); err != nil || s.crashed.Load() || view.State == nil || view.State.Current == nil ||
		uint64(len(view.Versions)) != view.State.Older {
		return nil
	}
	basis := &object.Basis{State: view.State.ID, Versions: append([]metadata.Version{*view.State.Current}, view.Versions...)}
	got := make([]attributes, len(basis.Versions))
	for i := len(got) - 1; i >= 0; i-- {
		got[i] = storedAttributes(&basis.Versions[i])
		k.saw(got[i])
	}
	q.observeVersions(got)
	return basis
}

// observeVersions requires that the key has exactly the given versions at some instant of the
// request.
func (r *request) observeVersions(got []attributes) {
	x := step{holds: func(s *keyState) bool {
		return slices.EqualFunc(s.versions, got, func(v keyVersion, a attributes) bool { return v.attributes == a })
	}}
	for _, a := range got {
		if a.id != object.NullVersion {
			x.shows = append(x.shows, a.id)
		}
	}
	r.add(fmt.Sprintf("%+v", got), x)
}

// decide reads the record for a background operation, and lets other requests proceed.
func (r *racer) decide(k *racedKey) *object.Basis {
	s := r.w.enter(r.client)
	if s == nil {
		return nil
	}
	defer r.pause(10 * time.Millisecond)
	defer s.leave()
	ctx, cancel := context.WithTimeout(s.ctx, 30*time.Second)
	defer cancel()
	return k.readRecord(ctx, s)
}

func indexOfSeq(b *object.Basis, seq uint64) int {
	return slices.IndexFunc(b.Versions, func(v metadata.Version) bool { return v.Seq == seq })
}

// stillDue returns the index of version i of the basis, or -1 if an action that was chosen for it must
// no longer take place.
func (s *keyState) stillDue(b *object.Basis, i int) int {
	find := func(v *metadata.Version) int {
		was := storedAttributes(v)
		if at := s.index(was.versionName); at >= 0 && s.versions[at].etag == was.etag {
			return at
		}
		return -1
	}
	at := find(&b.Versions[i])
	if at < 0 || s.versions[at].tag != fieldOf(b.Versions[i].Tags, tagName) || (at == 0) != (i == 0) ||
		i > 0 && find(&b.Versions[i-1]) < 0 {
		return -1
	}
	newer := 0
	for j := 1; j < at; j++ {
		if !s.versions[j].marker {
			newer++
		}
	}
	if newer < b.Newer[b.Versions[i].Seq] {
		return -1
	}
	return at
}

func describeExpiry(x *object.Expiry) string {
	return fmt.Sprintf("versions %x current %v basis %v", x.Versions, x.Current, x.Basis != nil)
}

func (r *racer) expire(k *racedKey) {
	basis := r.decide(k)
	if basis == nil {
		return
	}
	x := object.Expiry{Address: k.address(), State: basis.State}
	switch n := len(basis.Versions); {
	case n == 1 && !basis.Versions[0].IsLive():
		x.Versions = []uint64{basis.Versions[0].Seq}
	case basis.Versions[0].IsLive() && (n == 1 || r.intn(4) == 0):
		x.Current = true
	default:
		basis.Newer = map[uint64]int{}
		for i := min(1+r.intn(4), n-1); i > 0 && len(x.Versions) < 2; i -= 1 + r.intn(3) {
			seq, newer := basis.Versions[i].Seq, 0
			for j := 1; j < i; j++ {
				if basis.Versions[j].IsLive() {
					newer++
				}
			}
			x.Versions, basis.Newer[seq] = append(x.Versions, seq), r.intn(2)*newer
		}
	}
	if r.intn(4) > 0 {
		x.Basis = basis
	}
	var gone object.Expired
	r.send("Expire", k, describeExpiry(&x), func(ctx context.Context, s *object.Store) error {
		some, fails := s.Expire(ctx, []object.Expiry{x})
		gone = some[0]
		return fails[0]
	}).expired(&x, basis, gone)
}

// expired records an Expire whose decision rests on basis. The result has only counts, so if it is
// partial, the model allows any of the actions.
func (r *request) expired(x *object.Expiry, basis *object.Basis, gone object.Expired) {
	r.justify(condition{}.rejectWrite)
	for i := range basis.Versions {
		r.k.saw(storedAttributes(&basis.Versions[i]))
	}
	if gone.Locked > 0 {
		r.observe("finds a lock", func(s *keyState) bool {
			return slices.ContainsFunc(s.versions, func(v keyVersion) bool {
				return v.locked(false) && slices.ContainsFunc(x.Versions, func(seq uint64) bool {
					return storedAttributes(&basis.Versions[indexOfSeq(basis, seq)]).id == v.id
				})
			})
		})
	}
	partial := r.err != nil || gone.Locked > 0
	if partial && !r.uncertain() && gone.Versions+gone.Markers+gone.Marked == 0 {
		return
	}
	for _, seq := range x.Versions {
		i := indexOfSeq(basis, seq)
		was := storedAttributes(&basis.Versions[i])
		r.add(fmt.Sprintf("remove %+v", was), step{optional: partial, removes: was.id, apply: func(s *keyState) []keyState {
			at := s.stillDue(basis, i)
			if at < 0 || s.versions[at].locked(false) || at == 0 && len(s.versions) > 1 {
				return nil
			}
			return []keyState{s.without(at)}
		}})
	}
	if x.Current {
		r.add(fmt.Sprintf("expire %+v", storedAttributes(&basis.Versions[0])), step{optional: partial, apply: func(s *keyState) (list []keyState) {
			if s.stillDue(basis, 0) < 0 {
				return nil
			}
			for _, mode := range r.modes(s) {
				list = append(list, r.deleteCurrent(s, mode, rootAccount)...)
			}
			return list
		}})
	}
}

// transitioned records a Transition. find returns the index of the version if it may be changed.
func (r *request) transitioned(done bool, class string, find func(*keyState) int) {
	if r.justify(condition{}.rejectWrite); !done && !r.uncertain() {
		return
	}
	r.commit("", func(s *keyState) []keyState {
		if i := find(s); i >= 0 {
			return []keyState{s.edit(i, func(v *keyVersion) { v.class = class })}
		}
		return nil
	})
}

// rewrite changes how a version is stored. Only a transition may have a visible effect.
func (r *racer) rewrite(k *racedKey) {
	basis := r.decide(k)
	if basis == nil {
		return
	}
	i := r.intn(2) * r.intn(len(basis.Versions))
	v, a := &basis.Versions[i], k.address()
	pace := func(ctx context.Context, _ int) error {
		r.pause(10 * time.Millisecond)
		return errs.Wrap("sim", ctx.Err())
	}
	var q *request
	switch groups := object.DuplicateCandidates(basis.Versions); {
	case len(groups) > 0 && r.intn(2) == 0:
		q = r.send("Merge", k, fmt.Sprintf("%x", groups[0]), func(ctx context.Context, s *object.Store) error {
			done, err := s.Merge(ctx, a, groups[0], pace)
			r.w.addCount("versions merged", done.Versions)
			return err
		})
	case v.Class == coldClass && r.intn(4) > 0:
		r.b.c.recast.Store(r.intn(2) == 0)
		q = r.send("Recode", k, fmt.Sprintf("%x", v.Seq), func(ctx context.Context, s *object.Store) error {
			n, _, err := s.Recode(ctx, a, v.Seq, pace)
			r.w.addCount("re-encoded by Recode", n)
			return err
		})
	default:
		class, done := []string{coldClass, object.ClassReduced}[r.intn(2)], false
		if v.Class == class {
			class = ""
		}
		q = r.send("Transition", k, fmt.Sprintf("%+v to %q", storedAttributes(v), class), func(ctx context.Context, s *object.Store) (err error) {
			var size int64
			done, size, err = s.Transition(object.WithBasis(ctx, basis), a, metadata.Ballot{}, v.Seq, class, pace)
			r.w.countIf(done && size > 0, "re-encoded by Transition")
			return err
		})
		q.transitioned(done, class, func(s *keyState) int { return s.stillDue(basis, i) })
		return
	}
	q.justify(condition{}.rejectWrite)
}

// inspect runs one of the operator's reads.
func (r *racer) inspect(k *racedKey) {
	if r.intn(2) == 0 {
		var info object.Info
		r.send("Inspect", k, "", func(ctx context.Context, s *object.Store) error {
			in, err := s.Inspect(ctx, r.b.handle.Name, k.name, true)
			if err == nil {
				info = in.Info
			}
			return err
		}).readVersion(nil, condition{}, &info, func(*keyVersion, bool) bool { return true })
		return
	}
	rules := &bucket.Lifecycle{Rules: []bucket.LifecycleRule{{ID: "try", Status: bucket.RuleEnabled,
		Filter: &bucket.LifecycleFilter{Prefix: &k.name}, Expiration: &bucket.LifecycleExpiration{Days: new(1)}}}}
	var got object.RuleEffect
	q := r.send("TryLifecycle", k, "", func(ctx context.Context, s *object.Store) error {
		list, err := s.TryLifecycle(ctx, r.b.handle, rules, r.w.began.AddDate(0, 1, 0), contentionDay)
		if i := slices.IndexFunc(list, func(t object.RuleEffect) bool { return t.Action == bucket.Expire }); i >= 0 {
			got = list[i]
		}
		return err
	})
	q.read(got, condition{}.rejectWrite, func(s *keyState) bool {
		v := s.live()
		return v == nil && got.Objects == 0 || v != nil && got.Objects == 1 && got.Bytes == v.size
	})
}

func (r *racer) setVersioning(k *racedKey) {
	r.switchVersioning(k, []object.Versioning{object.Enabled, object.Suspended}[r.intn(2)])
}

func (r *racer) switchVersioning(k *racedKey, mode object.Versioning) {
	q := r.send("SetVersioning", k, fmt.Sprint(mode), func(ctx context.Context, s *object.Store) error {
		return s.SetVersioning(ctx, r.b.handle, mode)
	})
	change := modeChange{mode, q.call, q.ret}
	if q.justify(condition{}.rejectWrite); q.err != nil {
		change.ret = forever
	}
	r.b.c.locked(func() { r.b.modes = append(r.b.modes, change) })
}

// useBucket reads or changes the bucket itself.
func (r *racer) useBucket(k *racedKey) {
	b := r.b
	var q *request
	switch r.intn(6) {
	case 0:
		q = r.send("DeleteBucket", k, "", func(ctx context.Context, s *object.Store) error { return s.DeleteBucket(ctx, b.handle) })
		q.on(b.key(untouchedKey)).read("deleted", func(s *keyState) []rejection {
			return rejectIf(len(s.versions) > 0, object.ErrBucketNotEmpty)
		}, func(*keyState) bool { return true })
		return
	case 1:
		q = r.send("CreateBucket", k, "", func(ctx context.Context, s *object.Store) error {
			_, err := s.CreateBucket(ctx, b.handle.Name, object.CreateBucketOptions{Owner: rootAccount})
			return err
		})
		q.read("created", func(*keyState) []rejection { return rejectIf(true, object.ErrBucketOwned) }, nil)
		return
	case 2:
		var got object.Bucket
		q = r.send("LatestBucket", k, "", func(ctx context.Context, s *object.Store) (err error) {
			got, err = s.LatestBucket(ctx, b.handle.Name)
			return err
		})
		if q.err == nil {
			q.observe(fmt.Sprint(got.Versioning), func(*keyState) bool { return slices.Contains(b.modesBetween(q.call, q.ret), got.Versioning) })
		}
	case 3:
		rule := bucket.LifecycleRule{ID: b.c.newLabel(), Status: bucket.RuleDisabled, Filter: &bucket.LifecycleFilter{},
			Expiration: &bucket.LifecycleExpiration{Days: new(1)}}
		q = r.send("ChangeBucketConfig", k, rule.ID, func(ctx context.Context, s *object.Store) error {
			return s.ChangeBucketConfig(ctx, b.handle, bucket.LifecycleDocument, func(is *bucket.Config) ([]byte, error) {
				var next bucket.Lifecycle
				if l := is.Lifecycle(); l != nil {
					next.Rules = slices.DeleteFunc(slices.Clone(l.Rules), func(x bucket.LifecycleRule) bool { return x.ID == rule.ID })
				}
				next.Rules = append(next.Rules, rule)
				return next.Document(), nil
			})
		})
		if q.err == nil {
			b.c.locked(func() { b.rules = append(b.rules, rule.ID) })
		}
	default:
		q = r.send("SetBucketConfig", k, "notifications", func(ctx context.Context, s *object.Store) error {
			return s.SetBucketConfig(ctx, b.handle, bucket.NotificationDocument, [][]byte{nil, notificationRule(), notificationRule()}[r.intn(3)])
		})
	}
	q.justify(condition{}.rejectWrite)
}
