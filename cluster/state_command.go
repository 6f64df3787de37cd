package cluster

import (
	"fmt"
	"math"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/fields"
	"github.com/ostraka/ostraka/placement"
)

// opCode identifies a command type. The numbers are stored: append new ones and never renumber. Prefer
// opTransaction to a new command; see "Changing the control plane" in docs/internals/extending.md.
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

	opAcceptLoss opCode = 52
	opReplan     opCode = 53

	opRedirectRebuilds opCode = 54

	opPutDocument opCode = 60 // deletes the document if the value is nil
	opFinalize    opCode = 61
	opTransaction opCode = 62 // requires upgrade.Transactions
)

// isKnown reports whether this build supports the command.
func (op opCode) isKnown() bool {
	return (opInit <= op && op <= opPutTrust) ||
		op == opExpect || op == opLayOut ||
		(opApplyPlan <= op && op <= opReleaseDrive) ||
		(opForceRemove <= op && op <= opRedirectRebuilds) ||
		(opPutDocument <= op && op <= opTransaction)
}

// command is one change to the state. It carries all times and IDs, because applying it must be
// deterministic. Each op uses only some of the fields.
type command struct {
	op       opCode
	changeID changeID // identifies the change across retries
	id       uint64   // ID of the bucket, replacement or plan
	// epoch is the value that the command expects to find: a bucket epoch, the revision of a
	// document, of an inline configuration or of the trust state, a layout number, or the
	// State.retirementRevision.
	epoch uint64
	time  int64 // Unix nanoseconds

	// Buckets and documents:
	bucket      bucket.Bucket
	versioning  bucket.Versioning
	collection  string // collection of the document
	document    string // name or key of the document; for opAcceptLoss, the number of the loss
	value       []byte // nil removes the document
	transaction transaction

	// The cluster and its credentials:
	cluster  [16]byte
	version  uint64 // cluster version to start with or to finalize
	layout   *placement.Layout
	account  Account
	key      AccessKey
	settings Settings

	// Nodes, replacements and plans:
	node       Node
	drives     []placement.Drive // drives to add to the node
	term       uint64            // term of the worker that carries out the replacement or plan
	oldDrive   uint16            // drive to replace or release
	drive      placement.Drive   // replacement drive
	path       string            // path of the replacement drive
	partitions []uint32
	move       moveCommand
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
	b = fields.AppendUint(b, 13, uint64(c.oldDrive))
	if c.op == opBeginReplace {
		b = fields.AppendBytes(b, 14, appendDrive(nil, &c.drive))
	}

	b = fields.AppendString(b, 15, c.path)
	b = fields.AppendBytes(b, 16, appendNumbers(nil, c.partitions))
	if c.op == opSetSettings {
		b = fields.AppendBytes(b, 17, appendSettings(nil, &c.settings))
	}

	b = fields.AppendUint(b, 18, uint64(c.time))
	if c.changeID != (changeID{}) {
		b = fields.AppendBytes(b, 19, c.changeID[:])
	}
	if c.node.ID != (disk.ID{}) {
		b = fields.AppendBytes(b, 20, appendNode(nil, &c.node))
	}

	for i := range c.drives {
		b = fields.AppendBytes(b, 21, appendDrive(nil, &c.drives[i]))
	}
	b = fields.AppendString(b, 22, c.collection)
	b = fields.AppendUint(b, 23, c.version)
	b = c.transaction.append(b)
	return c.move.append(b)
}

// decodeCommand parses a command. An unknown command fails with kind Unsupported, because a node
// that skipped it would diverge from the others.
func decodeCommand(b []byte) (*command, error) {
	cmd := new(command)
	err := eachField(b, func(f field) (known bool, err error) {
		switch f.num {
		case 1:
			cmd.op = opCode(f.integer)
			if f.integer > math.MaxUint8 {
				err = errMalformed()
			}
		case 2:
			cmd.id = f.integer
		case 3:
			cmd.epoch = f.integer
		case 4:
			cmd.bucket, err = decodeBucket(f.bytes)
		case 5:
			cmd.versioning = bucket.Versioning(f.integer)
			if f.integer > uint64(bucket.Suspended) {
				err = errMalformed()
			}
		case 6:
			cmd.document = string(f.bytes)
		case 7:
			cmd.value = append([]byte{}, f.bytes...)
		case 8:
			err = decodeFixed(cmd.cluster[:], f.bytes)
		case 9:
			cmd.layout, err = placement.Decode(f.bytes)
		case 10:
			cmd.account, err = decodeAccount(f.bytes)
		case 11:
			cmd.key, err = decodeKey(f.bytes)
		case 12:
			cmd.term = f.integer
		case 13:
			cmd.oldDrive, err = decodeDriveNum(f.integer)
		case 14:
			cmd.drive, err = decodeDrive(f.bytes)
		case 15:
			cmd.path = string(f.bytes)
		case 16:
			cmd.partitions, err = decodeNumbers[uint32](f.bytes, 1<<placement.MaxBits, 1<<placement.MaxBits-1)
		case 17:
			cmd.settings, err = decodeSettings(f.bytes)
		case 18:
			cmd.time = int64(f.integer)
		case 19:
			err = decodeFixed(cmd.changeID[:], f.bytes)
		case 20:
			cmd.node, err = decodeNode(f.bytes)
		case 21:
			var d placement.Drive
			d, err = decodeDrive(f.bytes)
			if len(cmd.drives) == maxNewDrives {
				err = errMalformed()
			}
			cmd.drives = append(cmd.drives, d)
		case 22:
			cmd.collection = string(f.bytes)
		case 23:
			cmd.version, err = decodeVersion(f.integer)
		case fieldDocumentStep:
			var step documentStep
			step, err = decodeDocumentStep(f.bytes)
			cmd.transaction.documents = append(cmd.transaction.documents, step)
		case fieldBucketStep:
			var step bucketStep
			step, err = decodeBucketStep(f.bytes)
			cmd.transaction.buckets = append(cmd.transaction.buckets, step)
		default:
			return cmd.move.decodeField(f)
		}
		return true, err
	})
	if err == nil && (cmd.op == opInit || cmd.op == opLayOut) && cmd.layout == nil {
		err = errMalformed()
	}

	if err == nil && !cmd.op.isKnown() {
		err = errs.E("cluster.decode", errs.Unsupported,
			fmt.Sprintf("control plane command %d requires a newer version of Ostraka", cmd.op))
	}
	return cmd, err
}

// decodeVersion checks that this build supports cluster version v.
func decodeVersion(v uint64) (uint64, error) {
	if v > Version {
		return 0, errs.E("cluster.decode", errs.Unsupported,
			fmt.Sprintf("the cluster is finalized at version %d, but this build supports only up to %d", v, Version))
	}
	return v, nil
}
