package node

import (
	"encoding/binary"
	"time"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/fields"
	"github.com/ostraka/ostraka/internal/rpc"
	"github.com/ostraka/ostraka/metadata"
)

// This file defines the messages of the node protocol, which docs/internals/node-protocol.md lists.
// The messages of the metadata consensus protocol (the register protocol) are not defined here,
// because package metadata encodes them.

// wire is the type constraint for pointers to messages.
type wire[T any] interface {
	*T
	AppendTo([]byte) []byte
	Unmarshal([]byte) error
}

// maxList is the maximum number of entries in a list within a message.
const maxList = 1 << 20

// putBytes appends v, even if it is empty. It omits a nil slice.
func putBytes(b []byte, num fields.Number, v []byte) []byte {
	if v == nil {
		return b
	}
	return fields.AppendAnyBytes(b, num, v)
}

// putBallot appends a ballot, even if it is zero.
func putBallot(b []byte, num fields.Number, v metadata.Ballot) []byte {
	var raw [16]byte
	binary.BigEndian.PutUint64(raw[:8], v.Counter)
	binary.BigEndian.PutUint64(raw[8:], v.Proposer)
	return fields.AppendAnyBytes(b, num, raw[:])
}

func putProfile(b []byte, num fields.Number, v erasure.Profile) []byte {
	return fields.AppendUint(b, num, uint64(v.Data)<<8|uint64(v.Parity))
}

// format configures the decoder to report malformed messages as errs.Invalid. errs.Corrupt would
// wrongly suggest that the drive's data is damaged.
var format = fields.Format{Op: "node.decode", Malformed: errs.Invalid}

// reader extends fields.Reader with the value types of this package.
type reader struct{ fields.Reader }

func read(b []byte) reader { return reader{fields.Read(&format, b)} }

// Err returns an error of kind errs.Invalid or errs.Unsupported.
func (f *reader) Err() error { return parseError(f.Reader.Err()) }

func (f *reader) ballot() metadata.Ballot {
	id := f.ID()
	return metadata.Ballot{Counter: binary.BigEndian.Uint64(id[:8]), Proposer: binary.BigEndian.Uint64(id[8:])}
}

func (f *reader) profile() erasure.Profile {
	v := f.Uint16()
	return erasure.Profile{Data: uint8(v >> 8), Parity: uint8(v)}
}

func (f *reader) time() time.Time {
	v := f.Uint64()
	if v == 0 {
		return time.Time{}
	}
	return time.Unix(0, int64(v))
}

func nanos(t time.Time) uint64 {
	if t.IsZero() {
		return 0
	}
	return uint64(t.UnixNano())
}

// parseError converts a parse error to errs.Invalid, unless it is errs.Unsupported, so that the
// peer cannot mistake it for an error of the drive.
func parseError(err error) error {
	switch {
	case err == nil:
		return nil
	case errs.Is(err, errs.Unsupported):
		return err
	}
	return &errs.Error{Op: format.Op, Kind: format.Malformed, Msg: "cannot parse the message", Err: err}
}

// list appends v to a list that is being decoded. If the list already has maxList entries, it
// records a decoding error instead.
func list[T any](f *reader, to []T, v T) []T {
	if len(to) >= maxList {
		f.Fail("list too long")
		return to
	}
	return append(to, v)
}

// empty is a message without fields.
type empty struct{}

func (*empty) AppendTo(b []byte) []byte { return b }

func (*empty) Unmarshal(b []byte) error {
	f := read(b)
	for f.Next() {
		f.Unknown()
	}
	return f.Err()
}

// ids is a list of 16-byte IDs, packed into one field.
type ids[T ~[16]byte] []T

type (
	digests = ids[metadata.Digest]
	dataIDs = ids[erasure.DataID]
)

func (m *ids[T]) AppendTo(b []byte) []byte {
	raw := make([]byte, 0, 16*len(*m))
	for _, id := range *m {
		raw = append(raw, id[:]...)
	}
	return fields.AppendAnyBytes(b, 1, raw)
}

func (m *ids[T]) Unmarshal(b []byte) error {
	*m = nil
	f := read(b)
	for f.Next() {
		if f.Num != 1 {
			f.Unknown()
			continue
		}
		raw := f.View(rpc.MaxMessage)
		if len(raw)%16 != 0 {
			f.Fail("ID list has the wrong length")
			continue
		}
		*m = make(ids[T], len(raw)/16)
		for i := range *m {
			(*m)[i] = T(raw[16*i : 16*i+16])
		}
	}
	return f.Err()
}

// items is a list of messages. Its second type parameter converts an element to the element's
// message type.
type items[E any, As interface{ message(*E) message }] []E

// message is the interface that all messages implement.
type message interface {
	AppendTo([]byte) []byte
	Unmarshal([]byte) error
}

type (
	asPersist   struct{}
	asShardRow  struct{}
	asRepair    struct{}
	asUnsettled struct{}
	asGarbage   struct{}
	asAddress   struct{}
)

func (asPersist) message(e *disk.InlineShard) message        { return (*persistRequest)(e) }
func (asShardRow) message(e *disk.ShardRow) message          { return (*shardRow)(e) }
func (asRepair) message(e *metadata.RepairRow) message       { return (*repairRow)(e) }
func (asUnsettled) message(e *metadata.UnsettledRow) message { return (*unsettledRow)(e) }
func (asAddress) message(e *metadata.Address) message        { return e }
func (asGarbage) message(e *metadata.GarbageRow) message     { return (*garbageRow)(e) }

type (
	persistRequests = items[disk.InlineShard, asPersist] // inline shards to be made durable
	shardRows       = items[disk.ShardRow, asShardRow]
	repairRows      = items[metadata.RepairRow, asRepair]
	unsettledRows   = items[metadata.UnsettledRow, asUnsettled]
	addresses       = items[metadata.Address, asAddress]
	garbageRows     = items[metadata.GarbageRow, asGarbage]
)

func (m *items[E, As]) AppendTo(b []byte) []byte {
	var as As
	for i := range *m {
		b = fields.AppendMessage(b, 1, as.message(&(*m)[i]).AppendTo)
	}
	return b
}

func (m *items[E, As]) Unmarshal(b []byte) error {
	*m = nil
	var as As
	f := read(b)
	for f.Next() {
		if f.Num != 1 {
			f.Unknown()
			continue
		}
		var e E
		f.Message(as.message(&e).Unmarshal)
		*m = list(&f, *m, e)
	}
	return f.Err()
}

// numbers is a list of numbers.
type numbers []uint64

func (m *numbers) AppendTo(b []byte) []byte {
	if len(*m) == 0 {
		return fields.AppendAnyBytes(b, 1, nil)
	}
	return fields.AppendUints(b, 1, *m)
}

func (m *numbers) Unmarshal(b []byte) error {
	*m = nil
	f := read(b)
	for f.Next() {
		if f.Num != 1 {
			f.Unknown()
			continue
		}
		*m = fields.Uints[uint64](&f.Reader, maxList)
	}
	return f.Err()
}

// flag is a boolean message.
type flag bool

func (m *flag) AppendTo(b []byte) []byte { return fields.AppendBool(b, 1, bool(*m)) }

func (m *flag) Unmarshal(b []byte) error {
	*m = false
	f := read(b)
	for f.Next() {
		if f.Num != 1 {
			f.Unknown()
			continue
		}
		*m = flag(f.Bool())
	}
	return f.Err()
}

// shardID is the wire form of erasure.ShardID.
type shardID erasure.ShardID

func (m *shardID) AppendTo(b []byte) []byte {
	b = fields.AppendAnyBytes(b, 1, m.Data[:])
	b = fields.AppendUint(b, 2, uint64(m.Chunk))
	return fields.AppendUint(b, 3, uint64(m.Index))
}

func (m *shardID) Unmarshal(b []byte) error {
	*m = shardID{}
	f := read(b)
	for f.Next() {
		switch f.Num {
		case 1:
			m.Data = f.ID()
		case 2:
			m.Chunk = f.Uint32()
		case 3:
			m.Index = f.Uint8()
		default:
			f.Unknown()
		}
	}
	return f.Err()
}

// owner is the wire form of erasure.Owner.
type owner erasure.Owner

func (m *owner) AppendTo(b []byte) []byte {
	b = fields.AppendUint(b, 1, m.Bucket)
	b = putBytes(b, 2, m.Key)
	if m.Upload != [16]byte{} {
		b = fields.AppendAnyBytes(b, 3, m.Upload[:])
	}
	return fields.AppendUint(b, 4, uint64(m.Part))
}

func (m *owner) Unmarshal(b []byte) error {
	*m = owner{}
	f := read(b)
	for f.Next() {
		switch f.Num {
		case 1:
			m.Bucket = f.Uint64()
		case 2:
			m.Key = f.AnyBytes(metadata.MaxKey)
		case 3:
			m.Upload = f.ID()
		case 4:
			m.Part = f.Uint32()
		default:
			f.Unknown()
		}
	}
	return f.Err()
}

// createRequest opens the stream that writes a shard. Handle is generated by the client and
// identifies the writer.
type createRequest struct {
	Handle [16]byte
	Spec   disk.ShardSpec
	// Distant marks a shard that crosses a long link. The server may then widen the stream's window.
	Distant bool
}

func (m *createRequest) AppendTo(b []byte) []byte {
	b = fields.AppendAnyBytes(b, 1, m.Handle[:])
	b = fields.AppendMessage(b, 2, (*shardID)(&m.Spec.ID).AppendTo)
	b = fields.AppendUint(b, 3, uint64(m.Spec.FileSize))
	b = fields.AppendMessage(b, 4, (*owner)(&m.Spec.Owner).AppendTo)
	b = fields.AppendBool(b, 5, m.Spec.Replace)
	b = fields.AppendBool(b, 1000, m.Spec.Recoded)
	return fields.AppendBool(b, 1001, m.Distant)
}

func (m *createRequest) Unmarshal(b []byte) error {
	*m = createRequest{}
	f := read(b)
	for f.Next() {
		switch f.Num {
		case 1:
			m.Handle = f.ID()
		case 2:
			f.Message((*shardID)(&m.Spec.ID).Unmarshal)
		case 3:
			m.Spec.FileSize = f.Int63()
		case 4:
			f.Message((*owner)(&m.Spec.Owner).Unmarshal)
		case 5:
			m.Spec.Replace = f.Bool()
		case 1000:
			m.Spec.Recoded = f.Bool()
		case 1001:
			m.Distant = f.Bool()
		default:
			f.Unknown()
		}
	}
	return f.Err()
}

// openRequest opens the stream that keeps a shard open for reading.
type openRequest struct {
	Handle [16]byte
	ID     shardID
}

func (m *openRequest) AppendTo(b []byte) []byte {
	return fields.AppendMessage(fields.AppendAnyBytes(b, 1, m.Handle[:]), 2, m.ID.AppendTo)
}

func (m *openRequest) Unmarshal(b []byte) error {
	*m = openRequest{}
	f := read(b)
	for f.Next() {
		switch f.Num {
		case 1:
			m.Handle = f.ID()
		case 2:
			f.Message(m.ID.Unmarshal)
		default:
			f.Unknown()
		}
	}
	return f.Err()
}

// handleRequest refers to an open shard. It is used to read a range and to abort a writer.
type handleRequest struct {
	Handle [16]byte
	Offset int64
	Length uint32
	// Early marks a read that was sent before the shard was known to be open. The server waits for the
	// handle.
	Early bool
}

func (m *handleRequest) AppendTo(b []byte) []byte {
	b = fields.AppendAnyBytes(b, 1, m.Handle[:])
	b = fields.AppendUint(b, 2, uint64(m.Offset))
	b = fields.AppendUint(b, 3, uint64(m.Length))
	return fields.AppendBool(b, 1000, m.Early)
}

func (m *handleRequest) Unmarshal(b []byte) error {
	*m = handleRequest{}
	f := read(b)
	for f.Next() {
		switch f.Num {
		case 1:
			m.Handle = f.ID()
		case 2:
			m.Offset = f.Int63()
		case 3:
			m.Length = f.Uint32()
		case 1000:
			m.Early = f.Bool()
		default:
			f.Unknown()
		}
	}
	return f.Err()
}

// persistRequest makes one shard durable.
type persistRequest disk.InlineShard

func (m *persistRequest) AppendTo(b []byte) []byte {
	return fields.AppendMessage(fields.AppendMessage(b, 1, m.Address.AppendTo), 2, m.Persist.AppendTo)
}

func (m *persistRequest) Unmarshal(b []byte) error {
	*m = persistRequest{}
	f := read(b)
	for f.Next() {
		switch f.Num {
		case 1:
			f.Message(m.Address.Unmarshal)
		case 2:
			f.Message(m.Persist.Unmarshal)
		default:
			f.Unknown()
		}
	}
	return f.Err()
}

// inlineShard is an inline shard, or nil if there is none.
type inlineShard []byte

func (m *inlineShard) AppendTo(b []byte) []byte { return putBytes(b, 1, *m) }

func (m *inlineShard) Unmarshal(b []byte) error {
	*m = nil
	f := read(b)
	for f.Next() {
		if f.Num != 1 {
			f.Unknown()
			continue
		}
		*m = f.AnyBytes(rpc.MaxMessage)
	}
	return f.Err()
}

// inlineShards is a list of inline shards in request order. A missing shard is nil.
type inlineShards [][]byte

func (m *inlineShards) AppendTo(b []byte) []byte {
	for _, v := range *m {
		b = fields.AppendMessage(b, 1, (*inlineShard)(&v).AppendTo)
	}
	return b
}

func (m *inlineShards) Unmarshal(b []byte) error {
	*m = inlineShards{}
	f := read(b)
	for f.Next() {
		if f.Num != 1 {
			f.Unknown()
			continue
		}
		var v inlineShard
		f.Message(v.Unmarshal)
		*m = list(&f, *m, []byte(v))
	}
	return f.Err()
}

// verifyRequest requests the verification of one shard of a chunk.
type verifyRequest struct {
	Chunk     erasure.Chunk
	Index     int
	Throttled bool
}

func (m *verifyRequest) AppendTo(b []byte) []byte {
	b = fields.AppendAnyBytes(b, 1, m.Chunk.Data[:])
	b = fields.AppendUint(b, 2, uint64(m.Chunk.Index))
	b = putProfile(b, 3, m.Chunk.Profile)
	b = fields.AppendUint(b, 4, uint64(m.Chunk.Size))
	b = fields.AppendMessage(b, 5, (*owner)(&m.Chunk.Owner).AppendTo)
	b = fields.AppendUint(b, 6, uint64(m.Index))
	return fields.AppendBool(b, 7, m.Throttled)
}

func (m *verifyRequest) Unmarshal(b []byte) error {
	*m = verifyRequest{}
	f := read(b)
	for f.Next() {
		switch f.Num {
		case 1:
			m.Chunk.Data = f.ID()
		case 2:
			m.Chunk.Index = f.Uint32()
		case 3:
			m.Chunk.Profile = f.profile()
		case 4:
			m.Chunk.Size = f.Int63()
		case 5:
			f.Message((*owner)(&m.Chunk.Owner).Unmarshal)
		case 6:
			m.Index = int(f.Uint8())
		case 7:
			m.Throttled = f.Bool()
		default:
			f.Unknown()
		}
	}
	return f.Err()
}

// dataRequest is the request of DeleteShard and Names.
type dataRequest struct {
	Address metadata.Address
	Data    erasure.DataID
	Chunk   uint32
	Guard   metadata.Ballot
}

func (m *dataRequest) AppendTo(b []byte) []byte {
	b = fields.AppendMessage(b, 1, m.Address.AppendTo)
	b = fields.AppendAnyBytes(b, 2, m.Data[:])
	b = fields.AppendUint(b, 3, uint64(m.Chunk))
	return putBallot(b, 4, m.Guard)
}

func (m *dataRequest) Unmarshal(b []byte) error {
	*m = dataRequest{}
	f := read(b)
	for f.Next() {
		switch f.Num {
		case 1:
			f.Message(m.Address.Unmarshal)
		case 2:
			m.Data = f.ID()
		case 3:
			m.Chunk = f.Uint32()
		case 4:
			m.Guard = f.ballot()
		default:
			f.Unknown()
		}
	}
	return f.Err()
}

// pageRequest requests a page of a work queue.
type pageRequest struct {
	After  *metadata.Address
	Before time.Time // used only for the garbage queue
	Limit  int
}

func (m *pageRequest) AppendTo(b []byte) []byte {
	if m.After != nil {
		b = fields.AppendMessage(b, 1, m.After.AppendTo)
	}
	b = fields.AppendUint(b, 2, nanos(m.Before))
	return fields.AppendUint(b, 3, uint64(max(m.Limit, 0)))
}

func (m *pageRequest) Unmarshal(b []byte) error {
	*m = pageRequest{}
	f := read(b)
	for f.Next() {
		switch f.Num {
		case 1:
			m.After = new(metadata.Address)
			f.Message(m.After.Unmarshal)
		case 2:
			m.Before = f.time()
		case 3:
			m.Limit = int(f.Uint32())
		default:
			f.Unknown()
		}
	}
	return f.Err()
}

// shardsRequest requests a page of shard rows, or a scrub of that page.
type shardsRequest struct {
	After     shardID
	Limit     int
	Throttled bool
}

func (m *shardsRequest) AppendTo(b []byte) []byte {
	b = fields.AppendMessage(b, 1, m.After.AppendTo)
	b = fields.AppendUint(b, 2, uint64(max(m.Limit, 0)))
	return fields.AppendBool(b, 3, m.Throttled)
}

func (m *shardsRequest) Unmarshal(b []byte) error {
	*m = shardsRequest{}
	f := read(b)
	for f.Next() {
		switch f.Num {
		case 1:
			f.Message(m.After.Unmarshal)
		case 2:
			m.Limit = int(f.Uint32())
		case 3:
			m.Throttled = f.Bool()
		default:
			f.Unknown()
		}
	}
	return f.Err()
}

// shardRow is the wire form of disk.ShardRow.
type shardRow disk.ShardRow

func (m *shardRow) AppendTo(b []byte) []byte {
	b = fields.AppendMessage(b, 1, (*shardID)(&m.ID).AppendTo)
	b = putBytes(b, 2, m.Inline)
	b = fields.AppendUint(b, 3, uint64(m.Size))
	b = fields.AppendMessage(b, 4, m.Address.AppendTo)
	b = fields.AppendUint(b, 5, nanos(m.Persisted))
	b = putProfile(b, 6, m.Profile)
	return fields.AppendUint(b, 7, uint64(m.BodySize))
}

func (m *shardRow) Unmarshal(b []byte) error {
	*m = shardRow{}
	f := read(b)
	for f.Next() {
		switch f.Num {
		case 1:
			f.Message((*shardID)(&m.ID).Unmarshal)
		case 2:
			m.Inline = f.AnyBytes(rpc.MaxMessage)
		case 3:
			m.Size = f.Int63()
		case 4:
			f.Message(m.Address.Unmarshal)
		case 5:
			m.Persisted = f.time()
		case 6:
			m.Profile = f.profile()
		case 7:
			m.BodySize = f.Int63()
		default:
			f.Unknown()
		}
	}
	return f.Err()
}

// failure is an error embedded in a response. It is used when the error applies to only one of
// several items, or accompanies a result.
type failure struct{ err error }

func (m *failure) AppendTo(b []byte) []byte { return rpc.AppendError(b, m.err) }

func (m *failure) Unmarshal(b []byte) (err error) {
	m.err, err = rpc.ParseError(b)
	return parseError(err)
}

// statReply is the response of StatShard, which can return both a result and an error.
type statReply struct {
	Stat disk.ShardStat
	Err  failure
}

func (m *statReply) AppendTo(b []byte) []byte {
	b = fields.AppendMessage(b, 1, (*shardRow)(&m.Stat.Row).AppendTo)
	b = fields.AppendBool(b, 2, m.Stat.Inline)
	return fields.AppendMessage(b, 3, m.Err.AppendTo)
}

func (m *statReply) Unmarshal(b []byte) error {
	*m = statReply{}
	f := read(b)
	for f.Next() {
		switch f.Num {
		case 1:
			f.Message((*shardRow)(&m.Stat.Row).Unmarshal)
		case 2:
			m.Stat.Inline = f.Bool()
		case 3:
			f.Message(m.Err.Unmarshal)
		default:
			f.Unknown()
		}
	}
	return f.Err()
}

// scrubFinding is the wire form of disk.ScrubFinding.
type scrubFinding disk.ScrubFinding

func (m *scrubFinding) AppendTo(b []byte) []byte {
	return fields.AppendMessage(fields.AppendMessage(b, 1, (*shardRow)(&m.Row).AppendTo), 2, (&failure{m.Err}).AppendTo)
}

func (m *scrubFinding) Unmarshal(b []byte) error {
	*m = scrubFinding{}
	f := read(b)
	for f.Next() {
		switch f.Num {
		case 1:
			f.Message((*shardRow)(&m.Row).Unmarshal)
		case 2:
			var e failure
			f.Message(e.Unmarshal)
			m.Err = e.err
		default:
			f.Unknown()
		}
	}
	return f.Err()
}

// scrubReply is the result of Scrub, or of VerifyShard, which sets only Err.
type scrubReply struct {
	Report disk.ScrubReport
	Err    failure
}

func (m *scrubReply) AppendTo(b []byte) []byte {
	b = fields.AppendMessage(b, 1, (*shardID)(&m.Report.Next).AppendTo)
	b = fields.AppendBool(b, 2, m.Report.More)
	b = fields.AppendUint(b, 3, uint64(m.Report.Shards))
	b = fields.AppendUint(b, 4, uint64(m.Report.Bytes))
	for i := range m.Report.Bad {
		b = fields.AppendMessage(b, 5, (*scrubFinding)(&m.Report.Bad[i]).AppendTo)
	}
	return fields.AppendMessage(b, 6, m.Err.AppendTo)
}

func (m *scrubReply) Unmarshal(b []byte) error {
	*m = scrubReply{}
	f := read(b)
	for f.Next() {
		switch f.Num {
		case 1:
			f.Message((*shardID)(&m.Report.Next).Unmarshal)
		case 2:
			m.Report.More = f.Bool()
		case 3:
			m.Report.Shards = int(f.Uint32())
		case 4:
			m.Report.Bytes = f.Int63()
		case 5:
			var x scrubFinding
			f.Message(x.Unmarshal)
			m.Report.Bad = list(&f, m.Report.Bad, disk.ScrubFinding(x))
		case 6:
			f.Message(m.Err.Unmarshal)
		default:
			f.Unknown()
		}
	}
	return f.Err()
}

// usage is the number and total size of a drive's shards.
type usage struct{ Shards, Bytes int64 }

func (m *usage) AppendTo(b []byte) []byte {
	return fields.AppendUint(fields.AppendUint(b, 1, uint64(m.Shards)), 2, uint64(m.Bytes))
}

func (m *usage) Unmarshal(b []byte) error {
	*m = usage{}
	f := read(b)
	for f.Next() {
		switch f.Num {
		case 1:
			m.Shards = f.Int63()
		case 2:
			m.Bytes = f.Int63()
		default:
			f.Unknown()
		}
	}
	return f.Err()
}

// job is the saved state of a job. A nil Value means that there is none.
type job struct {
	Name  string
	Value []byte
}

func (m *job) AppendTo(b []byte) []byte {
	if m.Name != "" {
		b = putBytes(b, 1, []byte(m.Name))
	}
	return putBytes(b, 2, m.Value)
}

func (m *job) Unmarshal(b []byte) error {
	*m = job{}
	f := read(b)
	for f.Next() {
		switch f.Num {
		case 1:
			m.Name = string(f.AnyBytes(1 << 10))
		case 2:
			m.Value = f.AnyBytes(rpc.MaxMessage)
		default:
			f.Unknown()
		}
	}
	return f.Err()
}

// repairToken is the field number of RepairRow.Asked. The field can be optional because ignoring it
// is safe. A build that ignores it may keep a repair row too long, but never clears the row too
// early.
const repairToken = fields.Optional

// repairRow is the wire form of metadata.RepairRow.
type repairRow metadata.RepairRow

func (m *repairRow) AppendTo(b []byte) []byte {
	b = fields.AppendMessage(b, 1, m.Address.AppendTo)
	b = fields.AppendUint(b, 2, uint64(m.Partition))
	b = putBytes(b, 3, m.Positions)
	b = putBallot(b, 4, m.State)
	return fields.AppendUint(b, repairToken, m.Asked)
}

func (m *repairRow) Unmarshal(b []byte) error {
	*m = repairRow{}
	f := read(b)
	for f.Next() {
		switch f.Num {
		case 1:
			f.Message(m.Address.Unmarshal)
		case 2:
			m.Partition = f.Uint32()
		case 3:
			m.Positions = f.AnyBytes(256)
		case 4:
			m.State = f.ballot()
		case repairToken:
			m.Asked = f.Uint64()
		default:
			f.Unknown()
		}
	}
	return f.Err()
}

// unsettledRow is the wire form of metadata.UnsettledRow.
type unsettledRow metadata.UnsettledRow

func (m *unsettledRow) AppendTo(b []byte) []byte {
	b = fields.AppendMessage(b, 1, m.Address.AppendTo)
	b = fields.AppendUint(b, 2, uint64(m.Partition))
	b = putBallot(b, 3, m.Ballot)
	b = fields.AppendUint(b, 4, uint64(m.Since))
	return putBallot(b, 5, m.State)
}

func (m *unsettledRow) Unmarshal(b []byte) error {
	*m = unsettledRow{}
	f := read(b)
	for f.Next() {
		switch f.Num {
		case 1:
			f.Message(m.Address.Unmarshal)
		case 2:
			m.Partition = f.Uint32()
		case 3:
			m.Ballot = f.ballot()
		case 4:
			m.Since = int64(f.Uint64())
		case 5:
			m.State = f.ballot()
		default:
			f.Unknown()
		}
	}
	return f.Err()
}

// garbageRow is the wire form of metadata.GarbageRow.
type garbageRow metadata.GarbageRow

func (m *garbageRow) AppendTo(b []byte) []byte {
	b = fields.AppendUint(b, 1, uint64(m.At))
	b = fields.AppendMessage(b, 2, m.Address.AppendTo)
	b = fields.AppendUint(b, 3, uint64(m.Partition))
	b = fields.AppendMessage(b, 4, m.Dead.AppendTo)
	return putBallot(b, 5, m.Guard)
}

func (m *garbageRow) Unmarshal(b []byte) error {
	*m = garbageRow{}
	f := read(b)
	for f.Next() {
		switch f.Num {
		case 1:
			m.At = int64(f.Uint64())
		case 2:
			f.Message(m.Address.Unmarshal)
		case 3:
			m.Partition = f.Uint32()
		case 4:
			f.Message(m.Dead.Unmarshal)
		case 5:
			m.Guard = f.ballot()
		default:
			f.Unknown()
		}
	}
	return f.Err()
}
