package sim

import (
	"context"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/cluster/docstore"
	"github.com/ostraka/ostraka/crypt"
	"github.com/ostraka/ostraka/engine"
	"github.com/ostraka/ostraka/keys/masterkeys"
	"github.com/ostraka/ostraka/keys/namedkeys"
	"github.com/ostraka/ostraka/object/sse"
	"github.com/ostraka/ostraka/policy"
	"github.com/ostraka/ostraka/recovery/backup"
)

// Keys and backups need the real control plane, so they are simulated only in single-node runs with
// Raft. The main check is that every encrypted version stays readable; see features.judge.

const namedKey = "sim"

var (
	operator    = backup.Operator{Number: "111111111111", Canonical: rootAccount}
	collections = docstore.Catalog{namedkeys.Collection}
)

// serverKeys holds the encryption keys of one process.
type serverKeys struct {
	master *masterkeys.Keys
	named  *namedkeys.Keys
}

// backupModel tracks a bucket tag, which shows whether a restore has brought back the saved
// settings.
type backupModel struct {
	tags     []string // the values that the tag may have; nil before the first write
	lastTag  int
	file     []byte // the latest backup
	savedTag string // the tag's value in file
}

func (s *server) openKeys(ctx context.Context) error {
	master := masterkeys.New(masterkeys.Config{State: func() masterkeys.State { return s.raft.State() }, Control: s.raft,
		Dirs: func() []string { return nil }, Logger: s.w.log})
	s.keys = &serverKeys{master, namedkeys.New(namedkeys.Config{Store: docstore.On(s.raft), Master: master.Ring, Now: s.now,
		External: func(string) bool { return false }})}
	return master.Open(ctx)
}

// encryption returns an sse.Keeper that uses the keys, or nil if k is nil.
func (k *serverKeys) encryption() *sse.KeyManager {
	if k == nil {
		return nil
	}
	return sse.New(sse.Config{Master: func(id string) (crypt.KMS, error) {
		if id == "" {
			return k.master.Ring()
		}
		return k.named.Ring(id)
	}})
}

// encryptionHeaders selects SSE-S3 or SSE-KMS if the process has keys.
func (f *features) encryptionHeaders(s *server) http.Header {
	switch {
	case s.keys == nil:
		return nil
	case f.intn(3) == 0:
		return http.Header{"X-Amz-Server-Side-Encryption": {"AES256"}}
	}
	return http.Header{"X-Amz-Server-Side-Encryption": {"aws:kms"}, "X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id": {namedKey}}
}

// operatorCycle lists the operator's actions in order. Keys are rotated between the backup and the
// restore, so each restore uses a backup that lacks the newest keys.
var operatorCycle = []func(*features, *session){
	(*features).tagBucket, (*features).backUp, (*features).rotateKeys, (*features).tagBucket, (*features).restore}

// operate runs the next action of operatorCycle.
func (f *features) operate(o *session) {
	operatorCycle[f.operations%len(operatorCycle)](f, o)
	f.operations++
	f.checkTag(o)
}

func (f *features) rotateKeys(o *session) {
	k := o.s.keys
	err := k.named.Rotate(o.ctx, namedKey)
	if err == nil {
		_, err = k.master.Rotate(o.ctx)
	}
	var ring *crypt.Keyring
	if err == nil {
		ring, err = k.master.Ring()
	}
	if err == nil {
		_, err = collections.Reencrypt(o.ctx, o.s.raft, o.s.raft.State().AllDocuments(), ring)
	}
	if f.w.tracef("features: rotate keys -> %v", err); o.outcome(err) == "ok" {
		f.count("keys rotated")
	}
	for range 2 {
		o.key = "keep/encrypted"
		f.putVersion(o, false)
	}
}

func (f *features) tagBucket(o *session) {
	m := &f.backups
	m.lastTag++
	value := strconv.Itoa(m.lastTag)
	err := o.s.store.SetBucketConfig(o.ctx, featureBucket, bucket.TagsDocument, bucket.EncodeTags([]policy.Tag{{Key: "n", Value: value}}))
	if o.outcome(err) == "ok" {
		m.tags = []string{value}
	} else if m.tags != nil {
		m.tags = append(m.tags, value)
	}
}

func tagOf(b bucket.Bucket) string {
	if tags := b.Config.Tags(); len(tags) > 0 {
		return tags[0].Value
	}
	return ""
}

func (f *features) checkTag(o *session) {
	if f.backups.tags == nil || o.outcome(o.s.raft.Refresh(o.ctx)) != "ok" {
		return
	}
	if b, _ := o.s.raft.State().Bucket(featureBucket); !slices.Contains(f.backups.tags, tagOf(b)) {
		f.w.failf("restore: the bucket's tag is %q, want one of %q", tagOf(b), f.backups.tags)
	}
}

func (f *features) backUp(o *session) {
	if o.s.raft.Refresh(o.ctx) != nil {
		return
	}
	x := backup.Backup{Made: time.Now(), State: o.s.raft.State(), Operator: operator}
	var err error
	if x.Keys, err = o.s.keys.master.Ring(); err != nil {
		f.w.failf("backup: the master keys are unavailable: %v", err)
		return
	}
	b, _ := x.State.Bucket(featureBucket)
	f.backups.file, f.backups.savedTag = x.Encode(), tagOf(b)
}

// restore restores the latest backup into the running store, as "admin restore --overwrite" does.
func (f *features) restore(o *session) {
	m := &f.backups
	if m.file == nil {
		return
	}
	x, err := backup.Parse(m.file)
	if err != nil {
		f.w.failf("restore: the backup cannot be read: %v", err)
		return
	}
	o.begin()
	if err = o.s.keys.master.Import(o.ctx, x.Keys, false); err == nil {
		_, err = x.Restore(o.ctx, engine.Control{Control: o.s.raft}, operator,
			backup.Options{Collections: collections, Keys: o.s.keys.master.Ring, Overwrite: true})
	}
	f.w.tracef("features: restore -> %v", err)
	if _, saved := x.State.Bucket(churnBucket); saved {
		// The restore recreates the bucket if it is missing.
		f.w.hist.end(o.num, churnBucket, o.call, input{op: "mkbucket"}, output{res: "unknown"})
	}
	switch ok := o.outcome(err) == "ok"; {
	case ok && len(m.tags) == 1:
		m.tags = []string{m.savedTag}
		f.count("restored")
	case m.tags != nil: // A write with an unknown outcome may still take effect.
		m.tags = append(m.tags, m.savedTag)
	}
}
