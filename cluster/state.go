package cluster

import (
	"cmp"
	"encoding/binary"
	"maps"
	"slices"

	iradix "github.com/hashicorp/go-immutable-radix"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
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

	layout        *placement.Layout
	nextBucketID  uint64       // ID of the next bucket
	bucketsByName *iradix.Tree // name → *bucket.Bucket; unchanged nodes are shared between states
	bucketsByID   *iradix.Tree // id, big endian → *bucket.Bucket
	accounts      map[string]Account
	keys          map[string]AccessKey
	settings      Settings
	gen           generation

	documents    documents
	usageByOwner ledger // usage of buckets, by the canonical ID of the owner

	retired         []uint16      // ascending; never shortened
	replacements    []Replacement // ascending by id
	lastReplacement uint64        // last ID assigned to a replacement or a plan
	moves           planState

	nodes         []Node          // sorted by ID; empty in a standalone store
	trust         []byte          // opaque certificate state
	trustRevision uint64          // number of writes to trust
	lastDrive     uint16          // highest number assigned by AddDrives
	results       retainedResults // results of the latest changes, for retries
	expectation   Expectation     // set while a new cluster waits for its first layout
}

func emptyState() *State {
	return &State{
		nextBucketID:  1,
		bucketsByName: iradix.New(),
		bucketsByID:   iradix.New(),
		accounts:      map[string]Account{},
		keys:          map[string]AccessKey{},
		results:       newRetainedResults(),
		documents:     noDocuments(),
	}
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
func (s *State) Bucket(name string) (bucket.Bucket, bool) { return copyOfBucket(s.bucketByName(name)) }

// BucketByID returns the bucket with the given ID.
func (s *State) BucketByID(id uint64) (bucket.Bucket, bool) { return copyOfBucket(s.bucketByID(id)) }

func (s *State) bucketByName(name string) *bucket.Bucket {
	value, _ := s.bucketsByName.Get([]byte(name))
	b, _ := value.(*bucket.Bucket)
	return b
}

func (s *State) bucketByID(id uint64) *bucket.Bucket {
	value, _ := s.bucketsByID.Get(idKey(id))
	b, _ := value.(*bucket.Bucket)
	return b
}

func idKey(id uint64) []byte { return binary.BigEndian.AppendUint64(nil, id) }

func copyOfBucket(b *bucket.Bucket) (bucket.Bucket, bool) {
	if b == nil {
		return bucket.Bucket{}, false
	}
	return *b, true
}

// Buckets returns all buckets, sorted by name.
func (s *State) Buckets() []bucket.Bucket {
	out := make([]bucket.Bucket, 0, s.bucketsByName.Len())
	s.bucketsByName.Root().Walk(func(_ []byte, b any) bool {
		out = append(out, *b.(*bucket.Bucket))
		return false
	})
	return out
}

// Account returns the account with the given canonical ID.
func (s *State) Account(id string) (Account, bool) {
	a, ok := s.accounts[id]
	return a, ok
}

// AccessKey returns the access key with the given ID.
func (s *State) AccessKey(id string) (AccessKey, bool) {
	key, ok := s.keys[id]
	return key, ok
}

// RootKey returns the root access key, if the control plane stores one.
func (s *State) RootKey() (AccessKey, bool) {
	for _, id := range sortedKeys(s.keys) {
		if s.keys[id].Root {
			return s.keys[id], true
		}
	}
	return AccessKey{}, false
}

// apply returns the state after cmd, and the command's result. If the result is an error, only
// Applied has changed. apply uses no clock and no randomness, so every voter reaches the same
// state.
func (s *State) apply(index uint64, cmd *command) (*State, any) {
	next := *s
	next.Applied = index
	result, err := s.applyCommand(&next, cmd)
	if err != nil {
		return &next, err
	}
	if cmd.move.recordsJoins && next.layout != s.layout {
		next.layout = next.layout.WithJoinEpochs(s.layout)
	}
	return &next, result
}

// errRejected returns the result of a command that the state does not accept.
func errRejected(kind errs.Kind, message string) error { return errs.E("cluster.apply", kind, message) }

// applyCommand makes the changes of cmd in next, which starts as a copy of s. The functions that it
// calls follow the same convention: they read s, and write next.
func (s *State) applyCommand(next *State, cmd *command) (any, error) {
	if !s.Initialized() && cmd.op != opInit {
		return nil, errRejected(errs.Unavailable, "the cluster has not been initialized yet")
	}
	if err := s.checkCommandExisted(cmd.op); err != nil {
		return nil, err
	}

	switch cmd.op {
	case opInit:
		if !s.Initialized() {
			next.initialize(cmd)
		}
		return nil, nil
	case opExpect, opLayOut:
		return s.applyBootstrap(next, cmd)
	case opCreateBucket:
		return s.createBucket(next, cmd.bucket)
	case opPutKey:
		next.keys = maps.Clone(s.keys)
		next.keys[cmd.key.ID] = cmd.key
		return nil, nil
	case opDeleteKey:
		next.keys = maps.Clone(s.keys)
		delete(next.keys, cmd.key.ID)
		return nil, nil
	case opAcceptLoss:
		return nil, s.acceptLoss(next, cmd)
	case opBarrier:
		return nil, nil
	case opPutDocument, opFinalize:
		return s.applyDocuments(next, cmd)
	case opTransaction:
		return nil, s.applyTransaction(next, &cmd.transaction)
	case opBeginReplace, opTakeOver, opPublishSwap, opFinishMembership, opFinishReplace, opSetSettings:
		return s.applyReplace(next, cmd)
	case opApplyPlan, opTakeOverPlan, opBeginMoves, opPublishMoves, opMovesDone, opRevertPlan, opReleaseDrive,
		opForceRemove, opReplan, opRedirectRebuilds:
		return s.applyMoves(next, cmd)
	case opBecomeCluster, opPutNode, opRemoveNode, opAddDrives, opPutTrust, opSetZone:
		unchanged := *next
		result, err := s.applyNodes(next, cmd)
		if err != nil {
			*next = unchanged // Discard any partial changes.
		}
		return result, err
	default:
		return s.applyToBucket(next, cmd)
	}
}

// initialize applies opInit to a state that is not published yet.
func (s *State) initialize(cmd *command) {
	s.ClusterID = cmd.cluster
	s.layout = cmd.layout
	s.Version = cmd.version
	s.accounts = map[string]Account{cmd.account.ID: cmd.account}
	s.keys = map[string]AccessKey{}
	if cmd.key.ID != "" {
		s.keys[cmd.key.ID] = cmd.key
	}
}

// createBucket applies opCreateBucket. Its result is the bucket, with its ID and epoch.
func (s *State) createBucket(next *State, b bucket.Bucket) (any, error) {
	if s.expectation.Nodes > 0 {
		return nil, errRejected(errs.Unavailable, s.expectation.waitingMessage())
	}
	if existing := s.bucketByName(b.Name); existing != nil {
		return nil, &existsError{*existing}
	}
	b.ID = s.nextBucketID
	b.Epoch = 1
	next.nextBucketID++
	next.expectation = Expectation{}
	next.putBucket(&b)
	return b, nil
}

// applyToBucket applies the commands that change an existing bucket. Its result is the changed
// bucket, or nil if the bucket was removed.
func (s *State) applyToBucket(next *State, cmd *command) (any, error) {
	b, exists := s.BucketByID(cmd.id)
	if !exists {
		return nil, errRejected(errs.NotFound, "no such bucket")
	}

	var err error
	switch cmd.op {
	case opBeginDelete:
		b.Deleting = true
		b.Epoch++
	case opReopen:
		if !b.Deleting || b.Epoch != cmd.epoch {
			return nil, errRejected(errs.Stale, "another deletion of the bucket has started")
		}
		b.Deleting = false
		b.Epoch++
	case opFinishDelete:
		return nil, s.finishBucketDeletion(next, &b, cmd.epoch)
	case opSetVersioning:
		err = s.setVersioning(&b, cmd.versioning)
	case opSetConfig:
		err = s.setInlineConfig(&b, cmd.document, cmd.value, cmd.epoch)
	default:
		err = errRejected(errs.Unsupported, "the control plane command requires a newer version of Ostraka")
	}
	if err != nil {
		return nil, err
	}
	next.putBucket(&b)
	return b, nil
}

// finishBucketDeletion removes b and its configuration, if its deletion started at the given epoch.
func (s *State) finishBucketDeletion(next *State, b *bucket.Bucket, epoch uint64) error {
	if !b.Deleting || b.Epoch != epoch {
		return errRejected(errs.Stale,
			"the bucket deletion was canceled, or a newer request to delete the bucket has replaced it")
	}
	next.removeBucket(b)
	for d := range s.configDocuments(b.ID) {
		next.documents = next.documents.without(documentName(d.Collection, d.Key))
	}
	return nil
}

// setVersioning changes the versioning state of b, which is the caller's copy of a bucket.
func (s *State) setVersioning(b *bucket.Bucket, versioning bucket.Versioning) error {
	changed := versioning != b.Versioning
	if b.ObjectLock && versioning != bucket.Enabled && !s.follows(unguardedObjectLock) {
		return errRejected(errs.Precondition, "versioning cannot be suspended on a bucket with Object Lock")
	}
	if b.Config.Replication() != nil && changed && !s.follows(unguardedReplication) {
		return errRejected(errs.Precondition, "the versioning state of a bucket with replication rules cannot be changed")
	}
	if changed && b.SettingStartsEpoch() && !s.follows(noSettingEpochs) {
		b.Epoch++
	}
	b.Versioning = versioning
	return nil
}

// putBucket stores b in s without modifying the trees of earlier states.
func (s *State) putBucket(b *bucket.Bucket) {
	growth := bucketUsage(b).minus(bucketUsage(s.bucketByID(b.ID)))
	s.usageByOwner = s.usageByOwner.add(b.Owner, growth)
	s.bucketsByName, _, _ = s.bucketsByName.Insert([]byte(b.Name), b)
	s.bucketsByID, _, _ = s.bucketsByID.Insert(idKey(b.ID), b)
}

// removeBucket deletes b from s without modifying the trees of earlier states.
func (s *State) removeBucket(b *bucket.Bucket) {
	s.usageByOwner = s.usageByOwner.add(b.Owner, Usage{}.minus(bucketUsage(b)))
	s.bucketsByName, _, _ = s.bucketsByName.Delete([]byte(b.Name))
	s.bucketsByID, _, _ = s.bucketsByID.Delete(idKey(b.ID))
}

// existsError is an error of kind Exists that carries the conflicting bucket.
type existsError struct{ bucket bucket.Bucket }

func (e *existsError) Error() string { return "the bucket exists" }
func (e *existsError) Unwrap() error {
	return errs.E("cluster.CreateBucket", errs.Exists, "the bucket exists")
}

func sortedKeys[K cmp.Ordered, V any](m map[K]V) []K { return slices.Sorted(maps.Keys(m)) }
