package cluster

import (
	"bytes"
	"fmt"
	"slices"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/fields"
	"github.com/ostraka/ostraka/internal/upgrade"
	"github.com/ostraka/ostraka/placement"
)

// opCode identifies a command type. The numbers are stored: append new ones and never renumber.
type opCode uint8

const (
	opInit          opCode = 1
	opCreateBucket  opCode = 2
	opBeginDelete   opCode = 3
	opFinishDelete  opCode = 4
	opReopen        opCode = 5
	opSetVersioning opCode = 6
	opSetConfig     opCode = 7
	opPutKey        opCode = 8
	opDeleteKey     opCode = 9
	opBarrier       opCode = 10

	opBeginReplace     opCode = 11
	opTakeOver         opCode = 12
	opPublishSwap      opCode = 13
	opFinishMembership opCode = 14
	opFinishReplace    opCode = 15
	opSetSettings      opCode = 16

	opBecomeCluster opCode = 17
	opPutNode       opCode = 18
	opRemoveNode    opCode = 19
	opAddDrives     opCode = 20
	opPutTrust      opCode = 21

	opExpect opCode = 28
	opLayOut opCode = 29

	opApplyPlan    opCode = 40
	opTakeOverPlan opCode = 41
	opBeginMoves   opCode = 42
	opPublishMoves opCode = 43
	opMovesDone    opCode = 44
	opRevertPlan   opCode = 45
	opReleaseDrive opCode = 46

	opForceRemove opCode = 50
	opSetZone     opCode = 51

	// The following commands require upgrade.LostPartitions.
	opAcceptLoss opCode = 52
	opReplan     opCode = 53

	// The following commands require cluster version 1.
	opPutDocument opCode = 60 // deletes the document if the value is nil
	opFinalize    opCode = 61
)

// known reports whether this build supports the command.
func (op opCode) known() bool {
	return opInit <= op && op <= opPutTrust || op == opExpect || op == opLayOut || opApplyPlan <= op && op <= opReleaseDrive ||
		opForceRemove <= op && op <= opReplan || op == opPutDocument || op == opFinalize
}

// command is one change to the state. It carries all times and IDs, because applying it must be
// deterministic.
type command struct {
	op         opCode
	id         uint64 // bucket or replacement ID
	epoch      uint64
	bucket     bucket.Bucket
	versioning bucket.Versioning
	document   string
	value      []byte // nil removes the document
	cluster    [16]byte
	layout     *placement.Layout
	account    Account
	key        AccessKey
	term       uint64
	old        uint16
	drive      placement.Drive
	path       string
	partitions []uint32
	settings   Settings
	move       moveCommand
	time       int64 // Unix nanoseconds
	change     changeID
	node       Node
	drives     []placement.Drive
	collection string // collection of the document
	version    uint64 // cluster version to finalize
}

// Decoding limits, which prevent a corrupt length from causing a large allocation.
const (
	maxDocument = 1 << 20 // one bucket configuration document
	maxField    = 16 << 20
	maxWhole    = 1 << 30 // any single field, since a field may hold a whole state
	maxPath     = 4096
)

// format is the encoding of all data that the control plane stores or sends.
var format = fields.Format{Op: "cluster.decode", Malformed: errs.Corrupt}

func errMalformed() error { return errs.E(format.Op, format.Malformed, "malformed control-plane data") }

// field is one decoded field: a number or bytes.
type field struct {
	num   fields.Number
	u     uint64
	bytes []byte
}

// eachField calls f for each field of b. f returns false if it does not recognize the field.
func eachField(b []byte, f func(field) (known bool, err error)) error {
	r := fields.Read(&format, b)
	for r.Next() {
		u, bytes, ok := r.Value()
		if !ok && r.Num < fields.Optional || len(bytes) > maxWhole {
			return errMalformed()
		}
		known, err := f(field{r.Num, u, bytes})
		if err != nil {
			return err
		}
		if !known {
			r.Unknown()
		}
	}
	return r.Err()
}

func appendBucket(b []byte, x *bucket.Bucket) []byte {
	return appendBucketWith(b, x, x.Config.Documents())
}

// appendBucketWith encodes a bucket with the given configuration documents inline.
func appendBucketWith(b []byte, x *bucket.Bucket, documents map[string][]byte) []byte {
	b = fields.AppendUint(b, 1, x.ID)
	b = fields.AppendString(b, 2, x.Name)
	b = fields.AppendString(b, 3, x.Owner)
	b = fields.AppendString(b, 4, x.Region)
	if !x.Created.IsZero() {
		b = fields.AppendUint(b, 5, uint64(x.Created.UnixNano()))
	}
	b = fields.AppendUint(b, 6, x.Epoch)
	b = fields.AppendBool(b, 7, x.Deleting)
	b = fields.AppendUint(b, 8, uint64(x.Versioning))
	b = fields.AppendBool(b, 9, x.ObjectLock)
	for _, k := range sortedKeys(documents) {
		b = fields.AppendBytes(b, 10, fields.AppendBytes(fields.AppendString(nil, 1, k), 2, documents[k]))
	}
	return b
}

func decodeBucket(b []byte) (x bucket.Bucket, err error) {
	documents := map[string][]byte{}
	err = eachField(b, func(f field) (bool, error) {
		switch f.num {
		case 1:
			x.ID = f.u
		case 2:
			x.Name = string(f.bytes)
		case 3:
			x.Owner = string(f.bytes)
		case 4:
			x.Region = string(f.bytes)
		case 5:
			x.Created = time.Unix(0, int64(f.u)).UTC()
		case 6:
			x.Epoch = f.u
		case 7:
			x.Deleting = f.u != 0
		case 8:
			x.Versioning = bucket.Versioning(f.u)
			if f.u > uint64(bucket.Suspended) {
				return true, errMalformed()
			}
		case 9:
			x.ObjectLock = f.u != 0
		case 10:
			var k string
			v := []byte{}
			err := eachField(f.bytes, func(f field) (bool, error) {
				switch f.num {
				case 1:
					k = string(f.bytes)
				case 2:
					v = append(v, f.bytes...)
				default:
					return false, nil
				}
				return true, nil
			})
			if err != nil {
				return true, err
			}
			documents[k] = v
		default:
			return false, nil
		}
		return true, nil
	})
	x.Config = bucket.Parse(documents)
	return x, err
}

func appendAccount(b []byte, a *Account) []byte {
	return fields.AppendString(fields.AppendString(b, 1, a.ID), 2, a.Name)
}

func decodeAccount(b []byte) (a Account, err error) {
	err = eachField(b, func(f field) (bool, error) {
		switch f.num {
		case 1:
			a.ID = string(f.bytes)
		case 2:
			a.Name = string(f.bytes)
		default:
			return false, nil
		}
		return true, nil
	})
	return a, err
}

func appendKey(b []byte, k *AccessKey) []byte {
	return fields.AppendBool(fields.AppendString(fields.AppendString(fields.AppendString(b, 1, k.ID), 2, k.Secret), 3, k.Account), 4, k.Root)
}

func decodeKey(b []byte) (k AccessKey, err error) {
	err = eachField(b, func(f field) (bool, error) {
		switch f.num {
		case 1:
			k.ID = string(f.bytes)
		case 2:
			k.Secret = string(f.bytes)
		case 3:
			k.Account = string(f.bytes)
		case 4:
			k.Root = f.u != 0
		default:
			return false, nil
		}
		return true, nil
	})
	return k, err
}

func (c *command) encode() []byte {
	b := fields.AppendUint(nil, 1, uint64(c.op))
	b = fields.AppendUint(b, 2, c.id)
	b = fields.AppendUint(b, 3, c.epoch)
	if c.op == opCreateBucket {
		b = fields.AppendBytes(b, 4, appendBucket(nil, &c.bucket))
	}
	b = fields.AppendUint(b, 5, uint64(c.versioning))
	b = fields.AppendString(b, 6, c.document)
	if c.value != nil {
		b = fields.AppendAnyBytes(b, 7, c.value)
	}
	if c.op == opLayOut {
		b = fields.AppendBytes(b, 9, c.layout.Append(nil))
	}
	if c.op == opInit {
		b = fields.AppendBytes(b, 8, c.cluster[:])
		b = fields.AppendBytes(b, 9, c.layout.Append(nil))
		b = fields.AppendBytes(b, 10, appendAccount(nil, &c.account))
	}
	if c.op == opInit || c.op == opPutKey || c.op == opDeleteKey {
		b = fields.AppendBytes(b, 11, appendKey(nil, &c.key))
	}
	b = fields.AppendUint(b, 12, c.term)
	b = fields.AppendUint(b, 13, uint64(c.old))
	if c.op == opBeginReplace {
		b = fields.AppendBytes(b, 14, appendDrive(nil, &c.drive))
	}
	b = fields.AppendString(b, 15, c.path)
	b = fields.AppendBytes(b, 16, appendNumbers(nil, c.partitions))
	if c.op == opSetSettings {
		b = fields.AppendBytes(b, 17, appendSettings(nil, &c.settings))
	}
	b = fields.AppendUint(b, 18, uint64(c.time))
	if c.change != (changeID{}) {
		b = fields.AppendBytes(b, 19, c.change[:])
	}
	if c.node.ID != (disk.ID{}) {
		b = fields.AppendBytes(b, 20, appendNode(nil, &c.node))
	}
	for i := range c.drives {
		b = fields.AppendBytes(b, 21, appendDrive(nil, &c.drives[i]))
	}
	b = fields.AppendString(b, 22, c.collection)
	b = fields.AppendUint(b, 23, c.version)
	return c.move.append(b)
}

// decodeCommand parses a command. An unknown command fails with kind Unsupported, because a node
// that skipped it would diverge from the others.
func decodeCommand(b []byte) (*command, error) {
	c := new(command)
	err := eachField(b, func(f field) (known bool, err error) {
		switch f.num {
		case 1:
			c.op = opCode(f.u)
			if f.u > 255 {
				err = errMalformed()
			}
		case 2:
			c.id = f.u
		case 3:
			c.epoch = f.u
		case 4:
			c.bucket, err = decodeBucket(f.bytes)
		case 5:
			c.versioning = bucket.Versioning(f.u)
			if f.u > uint64(bucket.Suspended) {
				err = errMalformed()
			}
		case 6:
			c.document = string(f.bytes)
		case 7:
			c.value = append([]byte{}, f.bytes...)
		case 8:
			if len(f.bytes) != 16 {
				return true, errMalformed()
			}
			copy(c.cluster[:], f.bytes)
		case 9:
			c.layout, err = placement.Decode(f.bytes)
		case 10:
			c.account, err = decodeAccount(f.bytes)
		case 11:
			c.key, err = decodeKey(f.bytes)
		case 12:
			c.term = f.u
		case 13:
			c.old, err = driveNum(f.u)
		case 14:
			c.drive, err = decodeDrive(f.bytes)
		case 15:
			c.path = string(f.bytes)
		case 16:
			c.partitions, err = decodeNumbers[uint32](f.bytes, 1<<placement.MaxBits, 1<<placement.MaxBits-1)
		case 17:
			c.settings, err = decodeSettings(f.bytes)
		case 18:
			c.time = int64(f.u)
		case 19:
			err = fixed(c.change[:], f.bytes)
		case 20:
			c.node, err = decodeNode(f.bytes)
		case 21:
			var d placement.Drive
			if d, err = decodeDrive(f.bytes); len(c.drives) == maxNewDrives {
				err = errMalformed()
			}
			c.drives = append(c.drives, d)
		case 22:
			c.collection = string(f.bytes)
		case 23:
			c.version, err = decodeVersion(f.u)
		default:
			return c.move.field(f)
		}
		return true, err
	})
	if err == nil && (c.op == opInit || c.op == opLayOut) && c.layout == nil {
		err = errMalformed()
	}
	if err == nil && !c.op.known() {
		err = errs.E("cluster.decode", errs.Unsupported, fmt.Sprintf("control plane command %d requires a newer version of Ostraka", c.op))
	}
	return c, err
}

// decodeVersion checks that this build supports cluster version v.
func decodeVersion(v uint64) (uint64, error) {
	if v > Version {
		return 0, errs.E("cluster.decode", errs.Unsupported, fmt.Sprintf("the cluster is finalized at version %d, but this build supports only up to %d", v, Version))
	}
	return v, nil
}

// encode returns the whole state, including documents, in its wire format.
func (s *State) encode() []byte { return s.documents.append(s.encodeBase()) }

// encodeBase encodes the state without its documents, which drives store as separate rows.
func (s *State) encodeBase() []byte {
	b := fields.AppendBytes(nil, 1, s.ClusterID[:])
	b = fields.AppendUint(b, 2, s.Version)
	b = fields.AppendUint(b, 3, s.Applied)
	b = fields.AppendUint(b, 4, s.nextID)
	if s.layout != nil {
		b = fields.AppendBytes(b, 5, s.layout.Append(nil))
	}
	s.byName.Root().Walk(func(_ []byte, x any) bool {
		is := x.(*bucket.Bucket)
		b = fields.AppendBytes(b, 6, appendBucketWith(nil, is, s.recorded(is)))
		return false
	})
	for _, id := range sortedKeys(s.accounts) {
		a := s.accounts[id]
		b = fields.AppendBytes(b, 7, appendAccount(nil, &a))
	}
	for _, id := range sortedKeys(s.keys) {
		k := s.keys[id]
		b = fields.AppendBytes(b, 8, appendKey(nil, &k))
	}
	// Older versions can read the state as long as the following fields are absent.
	b = fields.AppendBytes(b, 9, appendNumbers(nil, s.retired))
	b = fields.AppendUint(b, 10, s.lastReplacement)
	for i := range s.replacements {
		b = fields.AppendBytes(b, 11, appendReplacement(nil, &s.replacements[i]))
	}
	b = fields.AppendBytes(b, 12, appendSettings(nil, &s.settings))
	if s.gen.number != 0 {
		b = fields.AppendBytes(b, 13, appendGeneration(nil, &s.gen))
	}
	for i := range s.nodes {
		b = fields.AppendBytes(b, 14, appendNode(nil, &s.nodes[i]))
	}
	b = fields.AppendBytes(b, 15, s.trust)
	b = fields.AppendUint(b, 16, s.trustRevision)
	b = fields.AppendUint(b, 17, uint64(s.lastDrive))
	s.recent.each(func(id changeID, index uint64, result []byte) {
		b = fields.AppendBytes(b, 18, appendRetainedResults(nil, id, index, result))
	})
	b = fields.AppendBytes(b, 19, s.expects.append(nil))
	if s.Supports(upgrade.Documents) {
		b = s.documents.appendCount(b)
	}
	return s.moves.append(b)
}

func decodeState(b []byte) (*State, error) { return decodeBase(b, noDocuments()) }

// decodeBase decodes a state that was encoded without its documents, and attaches docs to it. The
// caller has read those documents from separate rows.
func decodeBase(b []byte, docs documents) (*State, error) {
	s := emptyState()
	var count uint64
	var inline []*Document
	err := eachField(b, func(f field) (known bool, err error) {
		switch f.num {
		case 1:
			if len(f.bytes) != 16 {
				return true, errMalformed()
			}
			copy(s.ClusterID[:], f.bytes)
		case 2:
			s.Version, err = decodeVersion(f.u)
		case 3:
			s.Applied = f.u
		case 4:
			s.nextID = f.u
		case 5:
			s.layout, err = placement.Decode(f.bytes)
		case 6:
			var x bucket.Bucket
			if x, err = decodeBucket(f.bytes); err == nil {
				if s.bucketByName(x.Name) != nil || s.bucketByID(x.ID) != nil || x.ID >= s.nextID {
					return true, errMalformed()
				}
				s.put(&x)
			}
		case 7:
			var a Account
			if a, err = decodeAccount(f.bytes); err == nil {
				s.accounts[a.ID] = a
			}
		case 8:
			var k AccessKey
			if k, err = decodeKey(f.bytes); err == nil {
				s.keys[k.ID] = k
			}
		case 9:
			s.retired, err = decodeNumbers[uint16](f.bytes, 1<<16, 1<<16-1)
			if err == nil && !slices.IsSorted(s.retired) {
				err = errMalformed()
			}
		case 10:
			s.lastReplacement = f.u
		case 11:
			var r Replacement
			if r, err = decodeReplacement(f.bytes); err == nil {
				if n := len(s.replacements); r.ID == 0 || n > 0 && r.ID <= s.replacements[n-1].ID {
					return true, errMalformed()
				}
				s.replacements = append(s.replacements, r)
			}
		case 12:
			s.settings, err = decodeSettings(f.bytes)
		case 13:
			s.gen, err = decodeGeneration(f.bytes)
		case 14:
			var n Node
			if n, err = decodeNode(f.bytes); err == nil {
				if last := len(s.nodes); last == maxNodes || n.ID == (disk.ID{}) || last > 0 && bytes.Compare(s.nodes[last-1].ID[:], n.ID[:]) >= 0 {
					return true, errMalformed()
				}
				s.nodes = append(s.nodes, n)
			}
		case 15:
			s.trust = bytes.Clone(f.bytes)
		case 16:
			s.trustRevision = f.u
		case 17:
			s.lastDrive, err = driveNum(f.u)
		case 18:
			s.recent, err = s.recent.decodeOne(f.bytes)
		case 19:
			s.expects, err = decodeExpectation(f.bytes)
		case fieldDocuments:
			count = f.u
		case fieldDocument:
			var d *Document
			if d, err = decodeDocument(f.bytes, new(Document)); err == nil {
				inline = append(inline, d)
			}
		default:
			return s.moves.field(f)
		}
		return true, err
	})
	s.documents = docs.with(inline...)
	if err == nil && (s.Applied < s.gen.began || uint64(s.documents.tree.Len()) != count || count > 0 && !s.Supports(upgrade.Documents)) {
		err = errMalformed()
	}
	if n := len(s.replacements); err == nil && n > 0 && s.replacements[n-1].ID > s.lastReplacement {
		err = errMalformed()
	}
	if p := s.moves.plan; err == nil && p != nil && p.ID > s.lastReplacement {
		err = errMalformed()
	}
	if err != nil {
		return nil, err
	}
	s.configure()
	return s, nil
}
