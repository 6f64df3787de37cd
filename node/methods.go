package node

import (
	"context"
	"encoding/binary"
	"time"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/rpc"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/metadata/record"
)

// Methods of the node protocol. Numbers must never be reused.
const (
	mPrepare      rpc.Method = 1
	mAccept       rpc.Method = 2
	mDecide       rpc.Method = 3
	mRead         rpc.Method = 4
	mVersions     rpc.Method = 5
	mInstall      rpc.Method = 6
	mPin          rpc.Method = 7
	mScan         rpc.Method = 8
	mFence        rpc.Method = 9
	mDrop         rpc.Method = 10
	mDigests      rpc.Method = 11
	mRows         rpc.Method = 12
	mLookup       rpc.Method = 13
	mCopy         rpc.Method = 14
	mWedge        rpc.Method = 15
	mTransfer     rpc.Method = 16
	mInstallEpoch rpc.Method = 17
	mInstalled    rpc.Method = 18
	mUsage        rpc.Method = 19
	mPrepareMany  rpc.Method = 20
	mAcceptMany   rpc.Method = 21

	mAcceptPieces   rpc.Method = 22 // streams; see inPieces
	mInstallPieces  rpc.Method = 23
	mTransferPieces rpc.Method = 24

	mScanNode rpc.Method = 25

	mCreateShard   rpc.Method = 30 // stream
	mAbortShard    rpc.Method = 31
	mOpenShard     rpc.Method = 32 // stream
	mReadShard     rpc.Method = 33
	mInlineShard   rpc.Method = 34
	mPersistShard  rpc.Method = 35
	mPersistChunk  rpc.Method = 36
	mStatShard     rpc.Method = 37
	mVerifyShard   rpc.Method = 38 // stream
	mDeleteShard   rpc.Method = 39
	mShardRows     rpc.Method = 40
	mInlineShards  rpc.Method = 41
	mPersistInline rpc.Method = 42
	mScrub         rpc.Method = 43 // stream
	mShardUsage    rpc.Method = 44
	mLaterChunks   rpc.Method = 45

	mJob            rpc.Method = 60
	mSetJob         rpc.Method = 61
	mRepairs        rpc.Method = 62
	mAddRepair      rpc.Method = 63
	mClearRepair    rpc.Method = 64
	mUnsettled      rpc.Method = 65
	mClearUnsettled rpc.Method = 66
	mGarbage        rpc.Method = 67
	mClearGarbage   rpc.Method = 68
	mNames          rpc.Method = 69
	mBacklog        rpc.Method = 70
)

// forGateways lists the methods that a gateway may call. A gateway serves clients and has no
// drives, so it needs only the methods for objects, records and listings. All other methods are
// reserved for storage nodes, which repair, rebuild and move data.
var forGateways = map[rpc.Method]bool{
	mPrepare: true, mAccept: true, mPrepareMany: true, mAcceptMany: true, mDecide: true, mRead: true, mVersions: true, mPin: true, mScan: true, mFence: true, mAcceptPieces: true,
	mCreateShard: true, mAbortShard: true, mOpenShard: true, mReadShard: true, mInlineShard: true, mPersistChunk: true, mStatShard: true,
	mVerifyShard: true, mDeleteShard: true, mAddRepair: true, mScanNode: true,
	mRepairs: true, // Before a replicated deletion, a gateway looks for known damage.
	// These two provide statistics for admin requests that arrive through a gateway.
	mShardUsage: true, mJob: true,
}

// ForGateways reports whether a gateway may call the method m.
func ForGateways(m rpc.Method) bool { return forGateways[m] }

// bulk lists the calls that can be large or slow. They do not share a connection with small calls.
var bulk = map[rpc.Method]bool{
	mPrepareMany: true, mAcceptMany: true, mVersions: true, mScan: true, mDigests: true, mRows: true, mLookup: true, mCopy: true, mWedge: true, mTransfer: true,
	mInstallEpoch: true, mInstalled: true, mUsage: true, mShardRows: true, mInlineShards: true, mPersistInline: true, mShardUsage: true,
	mRepairs: true, mUnsettled: true, mGarbage: true, mClearGarbage: true, mBacklog: true, mLaterChunks: true,
}

// execute is the server side of a method. It decodes the request, calls the drive, and encodes the
// response.
type execute func(ctx context.Context, d Drive, request []byte) ([]byte, error)

// handler returns the server side of a method that has a result.
func handler[Q, R any, PQ wire[Q], PR wire[R]](f func(ctx context.Context, d Drive, m *Q) (*R, error)) execute {
	return func(ctx context.Context, d Drive, b []byte) ([]byte, error) {
		m := new(Q)
		if err := PQ(m).Unmarshal(b); err != nil {
			return nil, parseError(err)
		}
		r, err := f(ctx, d, m)
		if err != nil {
			return nil, err
		}
		return PR(r).AppendTo(make([]byte, 0, 256)), nil
	}
}

// handlerNoResult returns the server side of a method that has no result.
func handlerNoResult[Q any, PQ wire[Q]](f func(ctx context.Context, d Drive, m *Q) error) execute {
	return handler[Q, empty, PQ](func(ctx context.Context, d Drive, m *Q) (*empty, error) {
		return new(empty), f(ctx, d, m)
	})
}

// bindMethod adapts a Drive method expression for handler.
func bindMethod[Q, R any](f func(Drive, context.Context, *Q) (*R, error)) func(context.Context, Drive, *Q) (*R, error) {
	return func(ctx context.Context, d Drive, m *Q) (*R, error) { return f(d, ctx, m) }
}

// bindMethodNoResult adapts a Drive method expression for handlerNoResult.
func bindMethodNoResult[Q any](f func(Drive, context.Context, *Q) error) func(context.Context, Drive, *Q) error {
	return func(ctx context.Context, d Drive, m *Q) error { return f(d, ctx, m) }
}

// handlers maps each unary drive method to its server side.
var handlers = map[rpc.Method]execute{
	mPrepare: handler(bindMethod(Drive.Prepare)),
	mAccept:  handler(bindMethod(Drive.Accept)),
	mPrepareMany: handler(func(ctx context.Context, d Drive, m *metadata.Prepares) (*metadata.PrepareReplies, error) {
		r, err := metadata.PrepareMany(ctx, d, *m)
		return &r, err
	}),
	mAcceptMany: handler(func(ctx context.Context, d Drive, m *metadata.Accepts) (*metadata.AcceptReplies, error) {
		r, err := metadata.AcceptMany(ctx, d, *m)
		return &r, err
	}),
	mDecide:       handlerNoResult(func(ctx context.Context, d Drive, m *metadata.Decisions) error { return d.Decide(ctx, *m) }),
	mRead:         handler(bindMethod(Drive.Read)),
	mVersions:     handler(bindMethod(Drive.Versions)),
	mInstall:      handlerNoResult(bindMethodNoResult(Drive.Install)),
	mPin:          handler(bindMethod(Drive.Pin)),
	mScan:         handler(bindMethod(Drive.Scan)),
	mFence:        handlerNoResult(bindMethodNoResult(Drive.Fence)),
	mDrop:         handlerNoResult(bindMethodNoResult(Drive.Drop)),
	mRows:         handler(bindMethod(Drive.Rows)),
	mLookup:       handler(bindMethod(Drive.Lookup)),
	mUsage:        handler(bindMethod(Drive.Usage)),
	mCopy:         handler(bindMethod(Drive.Copy)),
	mWedge:        handler(bindMethod(Drive.Wedge)),
	mTransfer:     handler(bindMethod(Drive.Transfer)),
	mInstallEpoch: handlerNoResult(bindMethodNoResult(Drive.InstallEpoch)),
	mDigests: handler(func(ctx context.Context, d Drive, _ *empty) (*digests, error) {
		list, err := d.Digests(ctx)
		return (*digests)(&list), err
	}),
	mInstalled: handler(func(ctx context.Context, d Drive, m *numbers) (*numbers, error) {
		partitions := make([]uint32, len(*m))
		for i, p := range *m {
			partitions[i] = uint32(p)
		}
		list, err := d.Installed(ctx, partitions)
		return (*numbers)(&list), err
	}),

	mInlineShard: handler(func(ctx context.Context, d Drive, m *shardID) (*inlineShard, error) {
		b, err := d.InlineShard(ctx, m.Data)
		return (*inlineShard)(&b), err
	}),
	mPersistShard: handlerNoResult(func(ctx context.Context, d Drive, m *persistRequest) error {
		return d.PersistShard(ctx, m.Address, &m.Persist)
	}),
	mPersistChunk: handlerNoResult(func(ctx context.Context, d Drive, m *shardID) error { return d.PersistChunk(ctx, m.Data, m.Chunk) }),
	mStatShard: handler(func(ctx context.Context, d Drive, m *shardID) (*statReply, error) {
		st, err := d.StatShard(ctx, erasure.ShardID(*m))
		return &statReply{st, failure{err}}, nil
	}),
	mDeleteShard: handlerNoResult(func(ctx context.Context, d Drive, m *dataRequest) error {
		return d.DeleteShard(ctx, m.Address, m.Data, m.Chunk, m.Guard)
	}),
	mShardRows: handler(func(ctx context.Context, d Drive, m *shardsRequest) (*shardRows, error) {
		list, err := d.ShardRows(ctx, m.After.Data, m.After.Chunk, m.Limit)
		return (*shardRows)(&list), err
	}),
	mLaterChunks: handler(func(ctx context.Context, d Drive, m *shardsRequest) (*shardRows, error) {
		list, err := LaterChunks(ctx, d, erasure.ShardID(m.After))
		return (*shardRows)(&list), err
	}),
	mInlineShards: handler(func(ctx context.Context, d Drive, m *dataIDs) (*inlineShards, error) {
		list, err := d.InlineShards(ctx, *m)
		return (*inlineShards)(&list), err
	}),
	mPersistInline: handlerNoResult(func(ctx context.Context, d Drive, m *persistRequests) error { return d.PersistInline(ctx, *m) }),
	mShardUsage: handler(func(ctx context.Context, d Drive, _ *empty) (*usage, error) {
		shards, bytes, err := d.ShardUsage(ctx)
		return &usage{shards, bytes}, err
	}),

	mJob: handler(func(ctx context.Context, d Drive, m *job) (*job, error) {
		v, err := d.Job(ctx, m.Name)
		return &job{Value: v}, err
	}),
	mSetJob: handlerNoResult(func(ctx context.Context, d Drive, m *job) error { return d.SetJob(ctx, m.Name, m.Value) }),
	mRepairs: handler(func(ctx context.Context, d Drive, m *pageRequest) (*repairRows, error) {
		list, err := d.Repairs(ctx, m.After, m.Limit)
		return (*repairRows)(&list), err
	}),
	mAddRepair: handlerNoResult(func(ctx context.Context, d Drive, m *repairRow) error {
		return d.AddRepair(ctx, metadata.RepairRow(*m))
	}),
	mClearRepair: handlerNoResult(func(ctx context.Context, d Drive, m *repairRow) error {
		return d.ClearRepair(ctx, metadata.RepairRow(*m))
	}),
	mBacklog: handler(func(ctx context.Context, d Drive, m *pageRequest) (*addresses, error) {
		list, err := d.Backlog(ctx, m.After, m.Limit)
		return (*addresses)(&list), err
	}),
	mUnsettled: handler(func(ctx context.Context, d Drive, m *pageRequest) (*unsettledRows, error) {
		list, err := d.Unsettled(ctx, m.After, m.Limit)
		return (*unsettledRows)(&list), err
	}),
	mClearUnsettled: handlerNoResult(func(ctx context.Context, d Drive, m *unsettledRow) error {
		return d.ClearUnsettled(ctx, metadata.UnsettledRow(*m))
	}),
	mGarbage: handler(func(ctx context.Context, d Drive, m *pageRequest) (*garbageRows, error) {
		list, err := d.Garbage(ctx, m.Before, m.Limit)
		return (*garbageRows)(&list), err
	}),
	mClearGarbage: handlerNoResult(func(ctx context.Context, d Drive, m *garbageRows) error { return d.ClearGarbage(ctx, *m) }),
	mNames: handler(func(ctx context.Context, d Drive, m *dataRequest) (*flag, error) {
		named, err := d.Names(ctx, m.Address, m.Data)
		return (*flag)(&named), err
	}),
}

// stub is the client side of the unary methods. Its send function delivers an encoded request,
// which starts with the drive number. That function returns the encoded response or the remote
// error.
type stub struct {
	num  uint16
	send func(ctx context.Context, m rpc.Method, request []byte) ([]byte, error)
}

// request sends a request and decodes the response.
func request[R, Q any, PR wire[R], PQ wire[Q]](ctx context.Context, s stub, method rpc.Method, m *Q) (*R, error) {
	b, err := s.send(ctx, method, PQ(m).AppendTo(binary.LittleEndian.AppendUint16(make([]byte, 0, 256), s.num)))
	if err != nil {
		return nil, err
	}
	r := new(R)
	if err := PR(r).Unmarshal(b); err != nil {
		return nil, badResponse(err)
	}
	return r, nil
}

// requestNoResult sends a request that has no result, and waits for it to complete.
func requestNoResult[Q any, PQ wire[Q]](ctx context.Context, s stub, method rpc.Method, m *Q) error {
	_, err := request[empty, Q, *empty, PQ](ctx, s, method, m)
	return err
}

// Num returns the number of the drive.
func (s stub) Num() uint16 { return s.num }

func (s stub) Prepare(ctx context.Context, m *metadata.PrepareRequest) (*metadata.PrepareReply, error) {
	return request[metadata.PrepareReply](ctx, s, mPrepare, m)
}

func (s stub) Accept(ctx context.Context, m *metadata.AcceptRequest) (*metadata.AcceptReply, error) {
	return request[metadata.AcceptReply](ctx, s, mAccept, m)
}

// PrepareMany implements metadata.ManyReplica.
func (s stub) PrepareMany(ctx context.Context, m metadata.Prepares) (metadata.PrepareReplies, error) {
	r, err := request[metadata.PrepareReplies](ctx, s, mPrepareMany, &m)
	if err != nil {
		return nil, err
	}
	return *r, nil
}

// AcceptMany implements metadata.ManyReplica.
func (s stub) AcceptMany(ctx context.Context, m metadata.Accepts) (metadata.AcceptReplies, error) {
	r, err := request[metadata.AcceptReplies](ctx, s, mAcceptMany, &m)
	if err != nil {
		return nil, err
	}
	return *r, nil
}

func (s stub) Decide(ctx context.Context, m []metadata.Decision) error {
	return requestNoResult(ctx, s, mDecide, (*metadata.Decisions)(&m))
}

func (s stub) Read(ctx context.Context, m *metadata.ReadRequest) (*metadata.ReadReply, error) {
	return request[metadata.ReadReply](ctx, s, mRead, m)
}

func (s stub) Versions(ctx context.Context, m *metadata.VersionsRequest) (*metadata.VersionsReply, error) {
	return request[metadata.VersionsReply](ctx, s, mVersions, m)
}

func (s stub) Install(ctx context.Context, m *metadata.InstallRequest) error {
	return requestNoResult(ctx, s, mInstall, m)
}

func (s stub) Pin(ctx context.Context, m *metadata.PinRequest) (*metadata.PinReply, error) {
	return request[metadata.PinReply](ctx, s, mPin, m)
}

func (s stub) Scan(ctx context.Context, m *metadata.ScanRequest) (*metadata.ScanReply, error) {
	r, err := request[record.UndecodedScanReply](ctx, s, mScan, m)
	if err != nil {
		return nil, err
	}
	return &r.ScanReply, nil
}

func (s stub) Fence(ctx context.Context, m *metadata.FenceRequest) error {
	return requestNoResult(ctx, s, mFence, m)
}

func (s stub) Drop(ctx context.Context, m *metadata.DropRequest) error {
	return requestNoResult(ctx, s, mDrop, m)
}

func (s stub) Digests(ctx context.Context) ([]metadata.Digest, error) {
	r, err := request[digests](ctx, s, mDigests, new(empty))
	return deref(r), err
}

func (s stub) Rows(ctx context.Context, m *metadata.RowsRequest) (*metadata.RowsReply, error) {
	return request[metadata.RowsReply](ctx, s, mRows, m)
}

func (s stub) Lookup(ctx context.Context, m *metadata.LookupRequest) (*metadata.RowsReply, error) {
	return request[metadata.RowsReply](ctx, s, mLookup, m)
}

func (s stub) Copy(ctx context.Context, m *metadata.VersionsRequest) (*metadata.VersionsReply, error) {
	return request[metadata.VersionsReply](ctx, s, mCopy, m)
}

func (s stub) Wedge(ctx context.Context, m *metadata.WedgeRequest) (*metadata.WedgeReply, error) {
	return request[metadata.WedgeReply](ctx, s, mWedge, m)
}

func (s stub) Transfer(ctx context.Context, m *metadata.TransferRequest) (*metadata.TransferReply, error) {
	return request[metadata.TransferReply](ctx, s, mTransfer, m)
}

func (s stub) InstallEpoch(ctx context.Context, m *metadata.InstallEpochRequest) error {
	return requestNoResult(ctx, s, mInstallEpoch, m)
}

func (s stub) Usage(ctx context.Context, m *metadata.UsageRequest) (*metadata.UsageReply, error) {
	return request[metadata.UsageReply](ctx, s, mUsage, m)
}

func (s stub) Installed(ctx context.Context, partitions []uint32) ([]uint64, error) {
	m := make(numbers, len(partitions))
	for i, p := range partitions {
		m[i] = uint64(p)
	}
	r, err := request[numbers](ctx, s, mInstalled, &m)
	return deref(r), err
}

func (s stub) InlineShard(ctx context.Context, id erasure.DataID) ([]byte, error) {
	r, err := request[inlineShard](ctx, s, mInlineShard, &shardID{Data: id})
	return deref(r), err
}

func (s stub) PersistShard(ctx context.Context, addr metadata.Address, m *metadata.Persist) error {
	return requestNoResult(ctx, s, mPersistShard, &persistRequest{Address: addr, Persist: *m})
}

func (s stub) PersistChunk(ctx context.Context, id erasure.DataID, chunk uint32) error {
	return requestNoResult(ctx, s, mPersistChunk, &shardID{Data: id, Chunk: chunk})
}

func (s stub) StatShard(ctx context.Context, id erasure.ShardID) (disk.ShardStat, error) {
	r, err := request[statReply](ctx, s, mStatShard, (*shardID)(&id))
	if err != nil {
		return disk.ShardStat{}, err
	}
	return r.Stat, r.Err.err
}

func (s stub) DeleteShard(ctx context.Context, addr metadata.Address, id erasure.DataID, chunk uint32, guard metadata.Ballot) error {
	return requestNoResult(ctx, s, mDeleteShard, &dataRequest{Address: addr, Data: id, Chunk: chunk, Guard: guard})
}

func (s stub) ShardRows(ctx context.Context, after erasure.DataID, chunk uint32, limit int) ([]disk.ShardRow, error) {
	r, err := request[shardRows](ctx, s, mShardRows, &shardsRequest{After: shardID{Data: after, Chunk: chunk}, Limit: limit})
	return deref(r), err
}

func (s stub) InlineShards(ctx context.Context, ids []erasure.DataID) ([][]byte, error) {
	r, err := request[inlineShards](ctx, s, mInlineShards, (*dataIDs)(&ids))
	return deref(r), err
}

func (s stub) PersistInline(ctx context.Context, list []disk.InlineShard) error {
	return requestNoResult(ctx, s, mPersistInline, (*persistRequests)(&list))
}

func (s stub) ShardUsage(ctx context.Context) (shards, bytes int64, err error) {
	r, err := request[usage](ctx, s, mShardUsage, new(empty))
	if err != nil {
		return 0, 0, err
	}
	return r.Shards, r.Bytes, nil
}

func (s stub) Job(ctx context.Context, name string) ([]byte, error) {
	r, err := request[job](ctx, s, mJob, &job{Name: name})
	if err != nil {
		return nil, err
	}
	return r.Value, nil
}

func (s stub) SetJob(ctx context.Context, name string, value []byte) error {
	return requestNoResult(ctx, s, mSetJob, &job{Name: name, Value: value})
}

func (s stub) Repairs(ctx context.Context, after *metadata.Address, limit int) ([]metadata.RepairRow, error) {
	r, err := request[repairRows](ctx, s, mRepairs, &pageRequest{After: after, Limit: limit})
	return deref(r), err
}

func (s stub) AddRepair(ctx context.Context, r metadata.RepairRow) error {
	return requestNoResult(ctx, s, mAddRepair, (*repairRow)(&r))
}

func (s stub) ClearRepair(ctx context.Context, r metadata.RepairRow) error {
	return requestNoResult(ctx, s, mClearRepair, (*repairRow)(&r))
}

func (s stub) Backlog(ctx context.Context, after *metadata.Address, limit int) ([]metadata.Address, error) {
	r, err := request[addresses](ctx, s, mBacklog, &pageRequest{After: after, Limit: limit})
	return deref(r), err
}

func (s stub) Unsettled(ctx context.Context, after *metadata.Address, limit int) ([]metadata.UnsettledRow, error) {
	r, err := request[unsettledRows](ctx, s, mUnsettled, &pageRequest{After: after, Limit: limit})
	return deref(r), err
}

func (s stub) ClearUnsettled(ctx context.Context, u metadata.UnsettledRow) error {
	return requestNoResult(ctx, s, mClearUnsettled, (*unsettledRow)(&u))
}

func (s stub) Garbage(ctx context.Context, before time.Time, limit int) ([]metadata.GarbageRow, error) {
	r, err := request[garbageRows](ctx, s, mGarbage, &pageRequest{Before: before, Limit: limit})
	return deref(r), err
}

func (s stub) ClearGarbage(ctx context.Context, rows []metadata.GarbageRow) error {
	return requestNoResult(ctx, s, mClearGarbage, (*garbageRows)(&rows))
}

func (s stub) Names(ctx context.Context, addr metadata.Address, id erasure.DataID) (bool, error) {
	r, err := request[flag](ctx, s, mNames, &dataRequest{Address: addr, Data: id})
	return r != nil && bool(*r), err
}

// deref returns *p, or nil if p is nil.
func deref[L ~[]E, E any](p *L) []E {
	if p == nil {
		return nil
	}
	return *p
}

// badResponse returns the error for a request that was executed but whose response cannot be
// parsed.
func badResponse(err error) error {
	return &errs.Error{Op: "node.decode", Kind: errs.Unavailable, Msg: "cannot parse the node's response", Err: err}
}
