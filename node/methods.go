package node

import (
	"context"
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
	mSpace         rpc.Method = 46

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

// The bytes that a call is expected to process at most; see Call.Size.
const (
	scrubBytes  = 1 << 30  // for one scrub step
	rowsBytes   = 64 << 20 // One page of rows may have to skip many others.
	digestBytes = 1 << 30  // A drive may have to scan its records first.
)

// These are the unary methods of a drive.
var (
	prepareMethod     = define(mPrepare, smallCall, bindMethod(Drive.Prepare))
	acceptMethod      = define(mAccept, smallCall, bindMethod(Drive.Accept))
	prepareManyMethod = define(mPrepareMany, bulkCall,
		func(ctx context.Context, d Drive, m *metadata.Prepares) (*metadata.PrepareReplies, error) {
			r, err := metadata.PrepareMany(ctx, d, *m)
			return &r, err
		})
	acceptManyMethod = define(mAcceptMany, bulkCall,
		func(ctx context.Context, d Drive, m *metadata.Accepts) (*metadata.AcceptReplies, error) {
			r, err := metadata.AcceptMany(ctx, d, *m)
			return &r, err
		})
	decideMethod = defineNoResult(mDecide, smallCall, func(ctx context.Context, d Drive, m *metadata.Decisions) error {
		return d.Decide(ctx, *m)
	})
	readMethod         = define(mRead, smallCall, bindMethod(Drive.Read))
	versionsMethod     = define(mVersions, bulkCall, bindMethod(Drive.Versions))
	installMethod      = defineNoResult(mInstall, smallCall, bindMethodNoResult(Drive.Install))
	pinMethod          = define(mPin, smallCall, bindMethod(Drive.Pin))
	scanMethod         = define(mScan, bulkCall, bindMethod(Drive.Scan)).withReplyParser(parseScanReply)
	fenceMethod        = defineNoResult(mFence, smallCall, bindMethodNoResult(Drive.Fence))
	dropMethod         = defineNoResult(mDrop, smallCall, bindMethodNoResult(Drive.Drop))
	rowsMethod         = define(mRows, bulkCall, bindMethod(Drive.Rows)).withSize(rowsBytes)
	lookupMethod       = define(mLookup, bulkCall, bindMethod(Drive.Lookup))
	usageMethod        = define(mUsage, bulkCall, bindMethod(Drive.Usage)).withSize(rowsBytes)
	copyMethod         = define(mCopy, bulkCall, bindMethod(Drive.Copy))
	wedgeMethod        = define(mWedge, bulkCall, bindMethod(Drive.Wedge))
	transferMethod     = define(mTransfer, bulkCall, bindMethod(Drive.Transfer))
	installEpochMethod = defineNoResult(mInstallEpoch, bulkCall, bindMethodNoResult(Drive.InstallEpoch))
	digestsMethod      = define(mDigests, bulkCall, func(ctx context.Context, d Drive, _ *empty) (*digests, error) {
		list, err := d.Digests(ctx)
		return (*digests)(&list), err
	}).withSize(digestBytes)
	installedMethod = define(mInstalled, bulkCall, func(ctx context.Context, d Drive, m *numbers) (*numbers, error) {
		partitions := make([]uint32, len(*m))
		for i, p := range *m {
			partitions[i] = uint32(p)
		}
		list, err := d.Installed(ctx, partitions)
		return (*numbers)(&list), err
	})

	inlineShardMethod = define(mInlineShard, smallCall, func(ctx context.Context, d Drive, m *shardID) (*inlineShard, error) {
		b, err := d.InlineShard(ctx, m.Data)
		return (*inlineShard)(&b), err
	})
	persistShardMethod = defineNoResult(mPersistShard, smallCall, func(ctx context.Context, d Drive, m *persistRequest) error {
		return d.PersistShard(ctx, m.Address, &m.Persist)
	}).withSizeOf(func(m *persistRequest) int64 { return min(m.Persist.Data.Size, erasure.ChunkSize) })
	persistChunkMethod = defineNoResult(mPersistChunk, smallCall, func(ctx context.Context, d Drive, m *shardID) error {
		return d.PersistChunk(ctx, m.Data, m.Chunk)
	}).withSize(erasure.ChunkSize)
	statShardMethod = define(mStatShard, smallCall, func(ctx context.Context, d Drive, m *shardID) (*statReply, error) {
		st, err := d.StatShard(ctx, erasure.ShardID(*m))
		return &statReply{st, failure{err}}, nil
	})
	deleteShardMethod = defineNoResult(mDeleteShard, smallCall, func(ctx context.Context, d Drive, m *dataRequest) error {
		return d.DeleteShard(ctx, m.Address, m.Data, m.Chunk, m.Guard)
	})
	shardRowsMethod = define(mShardRows, bulkCall, func(ctx context.Context, d Drive, m *shardsRequest) (*shardRows, error) {
		list, err := d.ShardRows(ctx, m.After.Data, m.After.Chunk, m.Limit)
		return (*shardRows)(&list), err
	})
	laterChunksMethod = define(mLaterChunks, bulkCall, func(ctx context.Context, d Drive, m *shardsRequest) (*shardRows, error) {
		list, err := LaterChunks(ctx, d, erasure.ShardID(m.After))
		return (*shardRows)(&list), err
	}).withSize(rowsBytes)
	inlineShardsMethod = define(mInlineShards, bulkCall, func(ctx context.Context, d Drive, m *dataIDs) (*inlineShards, error) {
		list, err := d.InlineShards(ctx, *m)
		return (*inlineShards)(&list), err
	})
	persistInlineMethod = defineNoResult(mPersistInline, bulkCall, func(ctx context.Context, d Drive, m *persistRequests) error {
		return d.PersistInline(ctx, *m)
	})
	shardUsageMethod = define(mShardUsage, bulkCall, func(ctx context.Context, d Drive, _ *empty) (*usage, error) {
		shards, bytes, err := d.ShardUsage(ctx)
		return &usage{shards, bytes}, err
	})
	spaceMethod = define(mSpace, smallCall, func(ctx context.Context, d Drive, _ *empty) (*space, error) {
		s, err := SpaceOf(ctx, d)
		return (*space)(&s), err
	})

	jobMethod = define(mJob, smallCall, func(ctx context.Context, d Drive, m *job) (*job, error) {
		v, err := d.Job(ctx, m.Name)
		return &job{Value: v}, err
	})
	setJobMethod = defineNoResult(mSetJob, smallCall, func(ctx context.Context, d Drive, m *job) error {
		return d.SetJob(ctx, m.Name, m.Value)
	})
	repairsMethod = define(mRepairs, bulkCall, func(ctx context.Context, d Drive, m *pageRequest) (*repairRows, error) {
		list, err := d.Repairs(ctx, m.After, m.Limit)
		return (*repairRows)(&list), err
	})
	addRepairMethod = defineNoResult(mAddRepair, smallCall, func(ctx context.Context, d Drive, m *repairRow) error {
		return d.AddRepair(ctx, metadata.RepairRow(*m))
	})
	clearRepairMethod = defineNoResult(mClearRepair, smallCall, func(ctx context.Context, d Drive, m *repairRow) error {
		return d.ClearRepair(ctx, metadata.RepairRow(*m))
	})
	backlogMethod = define(mBacklog, bulkCall, func(ctx context.Context, d Drive, m *pageRequest) (*addresses, error) {
		list, err := d.Backlog(ctx, m.After, m.Limit)
		return (*addresses)(&list), err
	})
	unsettledMethod = define(mUnsettled, bulkCall, func(ctx context.Context, d Drive, m *pageRequest) (*unsettledRows, error) {
		list, err := d.Unsettled(ctx, m.After, m.Limit)
		return (*unsettledRows)(&list), err
	})
	clearUnsettledMethod = defineNoResult(mClearUnsettled, smallCall, func(ctx context.Context, d Drive, m *unsettledRow) error {
		return d.ClearUnsettled(ctx, metadata.UnsettledRow(*m))
	})
	garbageMethod = define(mGarbage, bulkCall, func(ctx context.Context, d Drive, m *pageRequest) (*garbageRows, error) {
		list, err := d.Garbage(ctx, m.Before, m.Limit)
		return (*garbageRows)(&list), err
	})
	clearGarbageMethod = defineNoResult(mClearGarbage, bulkCall, func(ctx context.Context, d Drive, m *garbageRows) error {
		return d.ClearGarbage(ctx, *m)
	})
	namesMethod = define(mNames, smallCall, func(ctx context.Context, d Drive, m *dataRequest) (*flag, error) {
		named, err := d.Names(ctx, m.Address, m.Data)
		return (*flag)(&named), err
	})
)

// parseScanReply decodes only the headings of the rows; see record.UndecodedScanReply.
func parseScanReply(b []byte) (*metadata.ScanReply, error) {
	r := new(record.UndecodedScanReply)
	if err := r.Unmarshal(b); err != nil {
		return nil, err
	}
	return &r.ScanReply, nil
}

// Num returns the number of the drive.
func (s stub) Num() uint16 { return s.num }

func (s stub) Prepare(ctx context.Context, m *metadata.PrepareRequest) (*metadata.PrepareReply, error) {
	return prepareMethod.call(ctx, s, m)
}

func (s stub) Accept(ctx context.Context, m *metadata.AcceptRequest) (*metadata.AcceptReply, error) {
	return acceptMethod.call(ctx, s, m)
}

// PrepareMany implements metadata.ManyReplica.
func (s stub) PrepareMany(ctx context.Context, m metadata.Prepares) (metadata.PrepareReplies, error) {
	r, err := prepareManyMethod.call(ctx, s, &m)
	if err != nil {
		return nil, err
	}
	return *r, nil
}

// AcceptMany implements metadata.ManyReplica.
func (s stub) AcceptMany(ctx context.Context, m metadata.Accepts) (metadata.AcceptReplies, error) {
	r, err := acceptManyMethod.call(ctx, s, &m)
	if err != nil {
		return nil, err
	}
	return *r, nil
}

func (s stub) Decide(ctx context.Context, m []metadata.Decision) error {
	return decideMethod.run(ctx, s, (*metadata.Decisions)(&m))
}

func (s stub) Read(ctx context.Context, m *metadata.ReadRequest) (*metadata.ReadReply, error) {
	return readMethod.call(ctx, s, m)
}

func (s stub) Versions(ctx context.Context, m *metadata.VersionsRequest) (*metadata.VersionsReply, error) {
	return versionsMethod.call(ctx, s, m)
}

func (s stub) Install(ctx context.Context, m *metadata.InstallRequest) error {
	return installMethod.run(ctx, s, m)
}

func (s stub) Pin(ctx context.Context, m *metadata.PinRequest) (*metadata.PinReply, error) {
	return pinMethod.call(ctx, s, m)
}

func (s stub) Scan(ctx context.Context, m *metadata.ScanRequest) (*metadata.ScanReply, error) {
	return scanMethod.call(ctx, s, m)
}

func (s stub) Fence(ctx context.Context, m *metadata.FenceRequest) error {
	return fenceMethod.run(ctx, s, m)
}

func (s stub) Drop(ctx context.Context, m *metadata.DropRequest) error {
	return dropMethod.run(ctx, s, m)
}

func (s stub) Digests(ctx context.Context) ([]metadata.Digest, error) {
	r, err := digestsMethod.call(ctx, s, new(empty))
	return deref(r), err
}

func (s stub) Rows(ctx context.Context, m *metadata.RowsRequest) (*metadata.RowsReply, error) {
	return rowsMethod.call(ctx, s, m)
}

func (s stub) Lookup(ctx context.Context, m *metadata.LookupRequest) (*metadata.RowsReply, error) {
	return lookupMethod.call(ctx, s, m)
}

func (s stub) Copy(ctx context.Context, m *metadata.VersionsRequest) (*metadata.VersionsReply, error) {
	return copyMethod.call(ctx, s, m)
}

func (s stub) Wedge(ctx context.Context, m *metadata.WedgeRequest) (*metadata.WedgeReply, error) {
	return wedgeMethod.call(ctx, s, m)
}

func (s stub) Transfer(ctx context.Context, m *metadata.TransferRequest) (*metadata.TransferReply, error) {
	return transferMethod.call(ctx, s, m)
}

func (s stub) InstallEpoch(ctx context.Context, m *metadata.InstallEpochRequest) error {
	return installEpochMethod.run(ctx, s, m)
}

func (s stub) Usage(ctx context.Context, m *metadata.UsageRequest) (*metadata.UsageReply, error) {
	return usageMethod.call(ctx, s, m)
}

func (s stub) Installed(ctx context.Context, partitions []uint32) ([]uint64, error) {
	m := make(numbers, len(partitions))
	for i, p := range partitions {
		m[i] = uint64(p)
	}
	r, err := installedMethod.call(ctx, s, &m)
	return deref(r), err
}

func (s stub) InlineShard(ctx context.Context, id erasure.DataID) ([]byte, error) {
	r, err := inlineShardMethod.call(ctx, s, &shardID{Data: id})
	return deref(r), err
}

func (s stub) PersistShard(ctx context.Context, addr metadata.Address, m *metadata.Persist) error {
	return persistShardMethod.run(ctx, s, &persistRequest{Address: addr, Persist: *m})
}

func (s stub) PersistChunk(ctx context.Context, id erasure.DataID, chunk uint32) error {
	return persistChunkMethod.run(ctx, s, &shardID{Data: id, Chunk: chunk})
}

func (s stub) StatShard(ctx context.Context, id erasure.ShardID) (disk.ShardStat, error) {
	r, err := statShardMethod.call(ctx, s, (*shardID)(&id))
	if err != nil {
		return disk.ShardStat{}, err
	}
	return r.Stat, r.Err.err
}

func (s stub) DeleteShard(ctx context.Context, addr metadata.Address, id erasure.DataID, chunk uint32, guard metadata.Ballot) error {
	return deleteShardMethod.run(ctx, s, &dataRequest{Address: addr, Data: id, Chunk: chunk, Guard: guard})
}

func (s stub) ShardRows(ctx context.Context, after erasure.DataID, chunk uint32, limit int) ([]disk.ShardRow, error) {
	r, err := shardRowsMethod.call(ctx, s, &shardsRequest{After: shardID{Data: after, Chunk: chunk}, Limit: limit})
	return deref(r), err
}

func (s stub) InlineShards(ctx context.Context, ids []erasure.DataID) ([][]byte, error) {
	r, err := inlineShardsMethod.call(ctx, s, (*dataIDs)(&ids))
	return deref(r), err
}

func (s stub) PersistInline(ctx context.Context, list []disk.InlineShard) error {
	return persistInlineMethod.run(ctx, s, (*persistRequests)(&list))
}

func (s stub) ShardUsage(ctx context.Context) (shards, bytes int64, err error) {
	r, err := shardUsageMethod.call(ctx, s, new(empty))
	if err != nil {
		return 0, 0, err
	}
	return r.Shards, r.Bytes, nil
}

func (s stub) Job(ctx context.Context, name string) ([]byte, error) {
	r, err := jobMethod.call(ctx, s, &job{Name: name})
	if err != nil {
		return nil, err
	}
	return r.Value, nil
}

func (s stub) SetJob(ctx context.Context, name string, value []byte) error {
	return setJobMethod.run(ctx, s, &job{Name: name, Value: value})
}

func (s stub) Repairs(ctx context.Context, after *metadata.Address, limit int) ([]metadata.RepairRow, error) {
	r, err := repairsMethod.call(ctx, s, &pageRequest{After: after, Limit: limit})
	return deref(r), err
}

func (s stub) AddRepair(ctx context.Context, r metadata.RepairRow) error {
	return addRepairMethod.run(ctx, s, (*repairRow)(&r))
}

func (s stub) ClearRepair(ctx context.Context, r metadata.RepairRow) error {
	return clearRepairMethod.run(ctx, s, (*repairRow)(&r))
}

func (s stub) Backlog(ctx context.Context, after *metadata.Address, limit int) ([]metadata.Address, error) {
	r, err := backlogMethod.call(ctx, s, &pageRequest{After: after, Limit: limit})
	return deref(r), err
}

func (s stub) Unsettled(ctx context.Context, after *metadata.Address, limit int) ([]metadata.UnsettledRow, error) {
	r, err := unsettledMethod.call(ctx, s, &pageRequest{After: after, Limit: limit})
	return deref(r), err
}

func (s stub) ClearUnsettled(ctx context.Context, u metadata.UnsettledRow) error {
	return clearUnsettledMethod.run(ctx, s, (*unsettledRow)(&u))
}

func (s stub) Garbage(ctx context.Context, before time.Time, limit int) ([]metadata.GarbageRow, error) {
	r, err := garbageMethod.call(ctx, s, &pageRequest{Before: before, Limit: limit})
	return deref(r), err
}

func (s stub) ClearGarbage(ctx context.Context, rows []metadata.GarbageRow) error {
	return clearGarbageMethod.run(ctx, s, (*garbageRows)(&rows))
}

func (s stub) Names(ctx context.Context, addr metadata.Address, id erasure.DataID) (bool, error) {
	r, err := namesMethod.call(ctx, s, &dataRequest{Address: addr, Data: id})
	return r != nil && bool(*r), err
}

// laterChunks implements chunkScanner.
func (s stub) laterChunks(ctx context.Context, after erasure.ShardID) ([]disk.ShardRow, error) {
	r, err := laterChunksMethod.call(ctx, s, &shardsRequest{After: shardID(after)})
	return deref(r), err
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
