package sim

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/object"
)

// featureBucket is versioned, and has Object Lock, a lifecycle rule and a notification rule.
const featureBucket = "features"

var featureKeys = []string{expiringPrefix + "a", expiringPrefix + "b", "keep/a", "keep/b"}

// featuresReached lists the situations that the default short set of runs must cover.
var featuresReached = []string{"LifecycleExpiration:Delete", "ObjectRemoved:Delete", "deletion denied", "delivery failed",
	"keys rotated", "restored", "decrypted"}

// features is both the client and the model for featureBucket. The client runs one operation at a
// time, concurrently with the other clients and the faults. It has its own random source, so that
// enabling it does not change a seed's schedule.
type features struct {
	*client
	operations int // number of operator actions so far
	backups    backupModel

	mu       sync.Mutex // guards the fields below and the versions
	versions []*modelVersion
	attempts map[string]bool // key and size of every PUT that may have succeeded
	events   eventLog
	counts   map[string]int // how often each checked situation occurred
}

// modelVersion is an acknowledged version in featureBucket.
type modelVersion struct {
	key, id    string
	body       []byte
	written    time.Time // lower bound for the write time, by the gateway's clock
	lock       modelLock
	deleteSent bool // a DeleteObject may have removed it
	deleted    bool // a DeleteObject was acknowledged
}

// enableFeatures adds the feature client to every fourth seed.
func (w *world) enableFeatures() {
	if w.seed%4 != 2 || w.grid != nil && w.grid.contention != nil {
		return
	}
	// Keys and backups need the real control plane, so enable it more often.
	w.raft = w.raft || w.seed%8 == 6
	w.features = &features{client: &client{w: w, num: 50, rng: rand.New(rand.NewPCG(w.seed, 9))},
		attempts: map[string]bool{}, counts: map[string]int{},
		events: eventLog{created: map[string]string{}, removed: map[string]string{}}}
}

func (f *features) locked(change func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	change()
}

func (f *features) count(what string) { f.locked(func() { f.counts[what]++ }) }

// version returns the acknowledged version with the given ID, or nil.
func (f *features) version(id string) *modelVersion {
	if i := slices.IndexFunc(f.versions, func(v *modelVersion) bool { return v.id == id }); i >= 0 {
		return f.versions[i]
	}
	return nil
}

// createBucket creates featureBucket before the first fault. Like round and judge, it does nothing
// if f is nil.
func (f *features) createBucket(ctx context.Context, s *server) error {
	if f == nil {
		return nil
	}
	_, err := s.store.CreateBucket(ctx, featureBucket, object.CreateBucketOptions{Owner: rootAccount, ObjectLock: true,
		Documents: map[string][]byte{bucket.LifecycleDocument: lifecycleRule(), bucket.NotificationDocument: notificationRule()}})
	if err == nil && s.keys != nil {
		err = s.keys.named.Create(ctx, namedKey)
	}
	return err
}

// round starts the client's operations of one round, which take about the given time in total.
func (f *features) round(wg *sync.WaitGroup, length time.Duration) {
	if f == nil {
		return
	}
	const ops = 14
	wg.Go(func() {
		for range ops {
			sleep(time.Duration(f.intn(int(length / ops))))
			f.act()
		}
	})
}

func (f *features) act() {
	s := f.w.enter(f.client)
	if s == nil {
		sleep(time.Second)
		return
	}
	defer s.leave()
	ctx, cancel := context.WithTimeout(s.ctx, 30*time.Second)
	defer cancel()
	o := &session{client: f.client, s: s, ctx: ctx, bucket: featureBucket}
	if s.keys != nil && f.intn(3) == 0 {
		f.operate(o)
		return
	}
	if len(f.versions) == 0 { // No lock is needed, because only this goroutine appends.
		f.put(o)
		return
	}
	// A recent version is likely to be still locked.
	v := f.versions[max(len(f.versions)-1-f.intn(4), 0)]
	o.key = v.key
	switch n := f.intn(20); {
	case n < 7:
		f.put(o)
	case n < 11:
		f.deleteVersion(o, v)
	case n < 13:
		f.changeRetention(o, v)
	case n < 14:
		f.setLegalHold(o, v, f.intn(2) == 0)
	case n < 16:
		f.read(o, v)
	case n < 18:
		f.audit(o)
	default:
		f.locked(func() { f.events.down = !f.events.down })
	}
}

func (f *features) put(o *session) {
	o.key = featureKeys[f.intn(len(featureKeys))]
	f.putVersion(o, f.intn(2) == 0)
}

// putVersion writes a new version. A locked version is written directly to the store. An unlocked
// version goes through the S3 endpoint, which may encrypt it.
func (f *features) putVersion(o *session, locked bool) {
	v := &modelVersion{key: o.key, body: f.w.values.junk(o.size()), written: o.s.now()}
	f.locked(func() { f.attempts[fmt.Sprint(v.key, " ", len(v.body))] = true })
	var res string
	if locked {
		lock := f.randomLock()
		info, err := o.s.store.Put(o.ctx, o.bucket, o.key, bytes.NewReader(v.body),
			object.PutOptions{Size: int64(len(v.body)), Owner: rootAccount, Lock: lock})
		res, v.id, v.lock = o.outcome(err), info.VersionID, modelLock{Lock: lock, requested: true}
	} else {
		code, answer := o.http(http.MethodPut, name(o.bucket, o.key), v.body, f.encryptionHeaders(o.s))
		res, v.id = o.status(code, http.StatusOK), headerOf(answer, "X-Amz-Version-Id")
	}
	if now := o.s.now(); now.Before(v.written) { // A fault moved the clock backward.
		v.written = now
	}
	f.w.tracef("features: put %s %s %+v -> %s", v.key, v.id, v.lock, res)
	if res == "ok" {
		f.locked(func() { f.versions = append(f.versions, v) })
	}
}

// read verifies the contents of a version, and reports whether the store gave a definite response.
func (f *features) read(o *session, v *modelVersion) bool {
	code, answer := o.http(http.MethodGet, name(featureBucket, v.key)+"?versionId="+v.id, nil, nil)
	if f.w.reportsBadSector(v.key, code, answer) {
		return false
	}
	o.key = v.key
	res := o.status(code, http.StatusOK)
	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case res == "404":
		f.checkRemoval(v)
	case res == "ok" && (v.deleted || !bytes.Equal(answer.Body.Bytes(), v.body)):
		f.w.failf("version %s of %s was deleted or has the wrong contents", v.id, v.key)
	case res == "ok" && headerOf(answer, "X-Amz-Server-Side-Encryption") != "":
		f.counts["decrypted"]++
	}
	return res != "unknown"
}

// audit compares a listing with the model. It returns the listed versions by ID, or nil if the
// listing failed.
func (f *features) audit(o *session) map[string]*object.Info {
	p, err := o.s.store.ListVersions(o.ctx, featureBucket, object.ListVersionsOptions{Limit: 1000})
	if o.outcome(err) != "ok" {
		return nil
	}
	listed := map[string]*object.Info{}
	for i := range p.Versions {
		v := &p.Versions[i]
		if listed[v.VersionID] = v; v.DeleteMarker && !strings.HasPrefix(v.Key, expiringPrefix) {
			f.w.failf("lifecycle: %s has a delete marker, but no rule applies to it", v.Key)
		}
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, v := range f.versions {
		if listed[v.id] == nil {
			f.checkRemoval(v)
		} else if v.deleted {
			f.w.failf("version %s of %s is listed after its deletion", v.id, v.key)
		}
	}
	return listed
}

// checkRemoval fails the run unless v may be absent by now. The caller must hold f.mu.
func (f *features) checkRemoval(v *modelVersion) {
	switch {
	case v.lock.protects(time.Now()):
		f.w.failf("Object Lock: version %s of %s was removed despite %+v", v.id, v.key, v.lock)
	case !v.deleteSent && !f.mayHaveExpired(v):
		f.w.failf("lifecycle: version %s of %s, written at %v, was removed although it is not due", v.id, v.key, v.written)
	}
}

// judge runs the final checks after all faults have ended. After it returns, the bucket no longer
// changes.
func (f *features) judge() {
	if f == nil || f.w.failed() {
		return
	}
	o := f.w.session(f.client, featureBucket, "")
	f.locked(func() { f.events.down = false })
	readAll := func() {
		for _, v := range f.versions {
			if !f.read(o, v) {
				f.w.failf("version %s of %s cannot be read although all drives are online", v.id, v.key)
			}
		}
	}
	readAll()
	// Run one complete operator cycle without faults. Read after each step, because a restore could
	// otherwise hide the loss of a key during a rotation.
	for f.operations = 0; o.s.keys != nil && f.operations < len(operatorCycle); {
		f.operate(o)
		readAll()
	}
	listed := f.awaitExpiration(o)
	if !f.w.failed() {
		f.checkEvents(listed)
	}
	f.locked(func() {
		for _, v := range f.versions {
			v.deleteSent = true // Long runs delete all versions at the end.
		}
		for what, n := range f.counts {
			f.w.addCount(what, n)
		}
	})
}

// eventually reports whether done becomes true within a virtual half hour.
func eventually(done func() bool) bool {
	for range 180 {
		if done() {
			return true
		}
		sleep(10 * time.Second)
	}
	return false
}
