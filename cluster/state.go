package cluster

import (
	"cmp"
	"encoding/binary"
	"maps"
	"slices"

	iradix "github.com/hashicorp/go-immutable-radix"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/upgrade"
	"github.com/ostraka/ostraka/placement"
)

// Account owns buckets.
type Account struct {
	ID   string // canonical ID, 64 hex digits
	Name string
}

// AccessKey is an access key ID with its secret.
type AccessKey struct {
	ID      string
	Secret  string
	Account string
	Root    bool
}

// State is the control plane state as of one applied command. It is immutable.
type State struct {
	ClusterID [16]byte
	Version   uint64 // finalized cluster version; see the constant Version
	Applied   uint64 // index of the last applied command

	layout   *placement.Layout
	nextID   uint64
	byName   *iradix.Tree // name → *bucket.Bucket; unchanged nodes are shared between states
	byID     *iradix.Tree // id, big endian → *bucket.Bucket
	accounts map[string]Account
	keys     map[string]AccessKey
	settings Settings
	gen      generation

	documents documents
	owners    ledger // usage of buckets, by the canonical ID of the owner

	retired         []uint16      // ascending; never shortened
	replacements    []Replacement // ascending by id
	lastReplacement uint64        // last ID assigned to a replacement or a plan
	moves           moves

	nodes         []Node // sorted by ID; empty in a standalone store
	trust         []byte // opaque certificate state
	trustRevision uint64 // number of writes to trust
	lastDrive     uint16 // highest number assigned by AddDrives
	recent        retainedResults
	expects       Expectation // set while a new cluster waits for its first layout
}

func emptyState() *State {
	return &State{nextID: 1, byName: iradix.New(), byID: iradix.New(),
		accounts: map[string]Account{}, keys: map[string]AccessKey{}, recent: newRetainedResults(), documents: noDocuments()}
}

// Initialized reports whether the cluster has been created.
func (s *State) Initialized() bool { return s.layout != nil }

// Layout returns the current layout, or nil before the cluster is created.
func (s *State) Layout() *placement.Layout { return s.layout }

// unretiredDrives returns the drives of the layout that are not retired, ascending.
func (s *State) unretiredDrives() (nums []uint16) {
	for _, d := range s.layout.Drives() {
		if !s.Retired(d.Num) {
			nums = append(nums, d.Num)
		}
	}
	return nums
}

// Bucket returns the bucket with the given name.
func (s *State) Bucket(name string) (bucket.Bucket, bool) { return deref(s.bucketByName(name)) }

// BucketByID returns the bucket with the given ID.
func (s *State) BucketByID(id uint64) (bucket.Bucket, bool) { return deref(s.bucketByID(id)) }

func (s *State) bucketByName(name string) *bucket.Bucket {
	b, _ := s.byName.Get([]byte(name))
	x, _ := b.(*bucket.Bucket)
	return x
}

func (s *State) bucketByID(id uint64) *bucket.Bucket {
	b, _ := s.byID.Get(idKey(id))
	x, _ := b.(*bucket.Bucket)
	return x
}

func idKey(id uint64) []byte { return binary.BigEndian.AppendUint64(nil, id) }

func deref(b *bucket.Bucket) (bucket.Bucket, bool) {
	if b == nil {
		return bucket.Bucket{}, false
	}
	return *b, true
}

// Buckets returns all buckets, sorted by name.
func (s *State) Buckets() []bucket.Bucket {
	out := make([]bucket.Bucket, 0, s.byName.Len())
	s.byName.Root().Walk(func(_ []byte, b any) bool {
		out = append(out, *b.(*bucket.Bucket))
		return false
	})
	return out
}

// Account returns the account with the given canonical ID.
func (s *State) Account(id string) (Account, bool) { a, ok := s.accounts[id]; return a, ok }

// AccessKey returns the access key with the given ID.
func (s *State) AccessKey(id string) (AccessKey, bool) { k, ok := s.keys[id]; return k, ok }

// RootKey returns the root access key, if the control plane stores one.
func (s *State) RootKey() (AccessKey, bool) {
	for _, id := range sortedKeys(s.keys) {
		if s.keys[id].Root {
			return s.keys[id], true
		}
	}
	return AccessKey{}, false
}

// apply returns the state after c, and the command's result. If the result is an error, only
// Applied has changed. apply uses no clock and no randomness, so every voter reaches the same
// state.
func (s *State) apply(index uint64, c *command) (*State, any) {
	next := *s
	next.Applied = index
	reject := func(k errs.Kind, msg string) (*State, any) { return &next, errs.E("cluster.apply", k, msg) }
	if !s.Initialized() && c.op != opInit {
		return reject(errs.Unavailable, "the cluster has not been initialized yet")
	}
	switch c.op {
	case opInit:
		if s.Initialized() {
			return &next, nil
		}
		next.ClusterID, next.layout, next.Version = c.cluster, c.layout, c.version
		next.accounts = map[string]Account{c.account.ID: c.account}
		next.keys = map[string]AccessKey{}
		if c.key.ID != "" {
			next.keys[c.key.ID] = c.key
		}
		return &next, nil
	case opExpect, opLayOut:
		result, err := s.applyBootstrap(&next, c)
		if err != nil {
			return &next, err
		}
		return &next, result
	case opCreateBucket:
		if s.expects.Nodes > 0 {
			return reject(errs.Unavailable, s.expects.waiting())
		}
		if b := s.bucketByName(c.bucket.Name); b != nil {
			return &next, &existsError{*b}
		}
		b := c.bucket
		b.ID, b.Epoch = s.nextID, 1
		next.nextID++
		next.put(&b)
		return &next, b
	case opPutKey:
		next.keys = maps.Clone(s.keys)
		next.keys[c.key.ID] = c.key
		return &next, nil
	case opDeleteKey:
		next.keys = maps.Clone(s.keys)
		delete(next.keys, c.key.ID)
		return &next, nil
	case opAcceptLoss:
		err := s.acceptLoss(&next, c)
		return &next, err
	case opBarrier:
		return &next, nil
	case opPutDocument, opFinalize:
		result, err := s.applyDocuments(&next, c)
		if err != nil {
			return &next, err
		}
		return &next, result
	case opBeginReplace, opTakeOver, opPublishSwap, opFinishMembership, opFinishReplace, opSetSettings:
		result, err := s.applyReplace(&next, c)
		if err != nil {
			return &next, err
		}
		return &next, result
	case opApplyPlan, opTakeOverPlan, opBeginMoves, opPublishMoves, opMovesDone, opRevertPlan, opReleaseDrive, opForceRemove, opReplan:
		result, err := s.applyMoves(&next, c)
		if err != nil {
			return &next, err
		}
		return &next, result
	case opBecomeCluster, opPutNode, opRemoveNode, opAddDrives, opPutTrust, opSetZone:
		result, err := s.applyNodes(&next, c)
		if err != nil {
			same := *s // Discard any partial changes.
			same.Applied = index
			return &same, err
		}
		return &next, result
	}
	was := s.bucketByID(c.id)
	if was == nil {
		return reject(errs.NotFound, "no such bucket")
	}
	b := *was
	switch c.op {
	case opBeginDelete:
		b.Deleting = true
		b.Epoch++
	case opReopen:
		if !b.Deleting || b.Epoch != c.epoch {
			return reject(errs.Stale, "another deletion of the bucket has started")
		}
		b.Deleting = false
		b.Epoch++
	case opFinishDelete:
		if !b.Deleting || b.Epoch != c.epoch {
			return reject(errs.Stale, "the bucket deletion was canceled, or a newer request to delete the bucket has replaced it")
		}
		next.remove(&b)
		for d := range s.configurations(b.ID) {
			next.documents = next.documents.without(documentName(d.Collection, d.Key))
		}
		return &next, nil
	case opSetVersioning:
		if b.ObjectLock && c.versioning != bucket.Enabled && s.Supports(upgrade.ObjectLock) {
			return reject(errs.Precondition, "versioning cannot be suspended on a bucket with Object Lock")
		}
		if b.Config.Replication() != nil && c.versioning != b.Versioning && s.Supports(upgrade.Replication) {
			return reject(errs.Precondition, "the versioning state of a bucket with replication rules cannot be changed")
		}
		if b.Versioning != c.versioning && b.SettingStartsEpoch(s.Supports) {
			b.Epoch++
		}
		b.Versioning = c.versioning
	case opSetConfig:
		if _, documented := s.Document(bucketCollection, configurationKey(b.ID, c.document)); documented {
			return reject(errs.Stale, "cannot change this bucket setting: the update uses the old storage format, but the setting has been converted to the new one")
		}
		// No release starts an epoch for an inline import document, and old log entries must replay alike.
		if c.document != bucket.ImportDocument && b.DocumentStartsEpoch(c.document, c.value, s.Supports) {
			b.Epoch++
		}
		b.Config = b.Config.With(c.document, c.value)
		if err := s.checkWarehouse(&b); err != nil {
			return reject(errs.Precondition, errs.Public(err))
		}
		if c.document == bucket.ReplicationDocument && s.replicatesSuspended(&b) { // A restore stores the rules inline.
			return reject(errs.Precondition, suspendedReplication)
		}
	default:
		return reject(errs.Unsupported, "the control plane command requires a newer version of Ostraka")
	}
	next.put(&b)
	return &next, b
}

// put stores b in s without modifying the trees of earlier states.
func (s *State) put(b *bucket.Bucket) {
	s.owners = s.owners.add(b.Owner, bucketUsage(b).minus(bucketUsage(s.bucketByID(b.ID))))
	s.byName, _, _ = s.byName.Insert([]byte(b.Name), b)
	s.byID, _, _ = s.byID.Insert(idKey(b.ID), b)
}

func (s *State) remove(b *bucket.Bucket) {
	s.owners = s.owners.add(b.Owner, Usage{}.minus(bucketUsage(b)))
	s.byName, _, _ = s.byName.Delete([]byte(b.Name))
	s.byID, _, _ = s.byID.Delete(idKey(b.ID))
}

// existsError is an error of kind Exists that carries the conflicting bucket.
type existsError struct{ bucket bucket.Bucket }

func (e *existsError) Error() string { return "the bucket exists" }
func (e *existsError) Unwrap() error {
	return errs.E("cluster.CreateBucket", errs.Exists, "the bucket exists")
}

func sortedKeys[K cmp.Ordered, V any](m map[K]V) []K { return slices.Sorted(maps.Keys(m)) }
