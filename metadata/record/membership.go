package record

// This file defines the messages that change the members of partitions and compare drives. "Change
// of membership" in docs/internals/protocol.md explains how they are used and why that is safe.

// Digest summarizes a drive's registers in one slice of the key hash space (see placement.Slice).
// For each register, the database key of its head row and its state ID are hashed with xxh3-128,
// and the digest is the XOR of these hashes. Row ballots and the decided flag do not affect it. Two
// drives with the same digest hold the same states.
type Digest [16]byte

// MaxBatch is the maximum number of partitions in one Wedge or InstallEpoch request. MaxRows is the
// maximum number of rows in one Lookup or Transfer request.
const (
	MaxBatch = 4096
	MaxRows  = 1024
)

// RowsRequest pages through a drive's rows in address order, regardless of their partitions'
// epochs.
type RowsRequest struct {
	After  *Address // exclusive; nil starts at the beginning
	Slices []uint16 // ascending; nil selects all
	Limit  int      // rows per page; 0 lets the drive choose
	// Marked selects only the few registers that have an unsettled mark, which flags a write that
	// may be missing on other members (see Decision). Such a register may have no row.
	Marked bool
	// NewSince, if not 0, requests the drive's log of newly created rows from this position on. The
	// reply has only their addresses, and the other fields have no effect. The first request starts
	// the log. Release 0.8.0 ignores this field.
	NewSince uint64
}

// RegisterRow is one drive's row of a register, without its undo record. Row is nil if it is
// absent.
type RegisterRow struct {
	Address   Address
	Row       *Row
	Unsettled bool // the register has a write that may be missing on other members
}

// RowsReply is one page of rows. If More is set, the next page starts after the address in Next.
// That is true even if this page is empty.
type RowsReply struct {
	Rows []RegisterRow
	Next *Address
	More bool
	// Position is the NewSince of the next request, or 0 if the rows are not from the log. Gap is true
	// if the log does not have the requested position, for example after a restart.
	Position uint64
	Gap      bool
}

// LookupRequest requests the rows of at most MaxRows registers, regardless of their partitions'
// epochs. The reply has one row for each, in the same order.
type LookupRequest struct {
	Addresses []Address
}

// Fence makes a drive reject writes to a bucket if their bucket epoch is below the Epoch field.
type Fence struct{ Bucket, Epoch uint64 }

// WedgeRequest wedges a drive for some partitions, which ends their current epochs on that drive.
// The drive permanently rejects messages for those epochs, and treats Floor as a promised ballot
// for all registers of the partitions. Joining drives are wedged too, which lets them accept
// transfers. A request with a zero Floor is a probe and changes nothing.
type WedgeRequest struct {
	Drive uint16
	// Transition identifies the membership change. Term identifies the process that coordinates the
	// change. A drive that has seen a higher term rejects the request.
	Transition, Term uint64
	Floor            Ballot
	Partitions       []uint32
	Epochs           []uint64 // the current epoch of each partition
	// Superseded lists the attempts of other transitions from which this one may take over. It
	// requires cluster version 4.
	Superseded Superseded
}

// Superseded maps the ID of a transition to a term. The attempts under lower terms can no longer
// publish an epoch.
type Superseded map[uint64]uint64

// WedgeReply is the reply to a WedgeRequest. If Done is false, no epoch was stopped, because the
// request's Floor ballot is not above the ballot in Hint.
type WedgeReply struct {
	Done bool
	// Hint is the highest ballot that the drive has promised for any register, or that it uses as a
	// partition's lower bound for ballots.
	Hint Ballot
	// Refused lists the requested partitions whose epoch this request did not stop. Such a
	// partition is in another epoch, or it was already stopped by another unfinished transition or
	// by a higher term.
	Refused []uint32
	// Begun lists the requested partitions whose epoch the same transition had already stopped on
	// this drive.
	Begun []uint32
	// Floors and Installed have one entry for each requested partition. Floors holds the
	// partition's lower bound for ballots. Installed holds the epoch in which the drive was
	// installed, or 0 if it never was.
	Floors    []Ballot
	Installed []uint64
	Fences    []Fence // the drive's fences for all buckets
}

// TransferRow is a register's state at the start of the new epoch. The drive stores the state under
// the ballot TransferRequest.Floor. It skips the state if its own row already has that ballot or a
// higher one.
type TransferRow struct {
	Address   Address
	Partition uint32
	Decided   bool // the state is known to be chosen
	State     State
	Whole     bool // Full contains all version rows of the state.
	Full      []Version
	Body      *Persist // as in AcceptRequest; only if not Decided
	// JoinEpoch is set only in a removal from a member. It is the epoch in which the drive has joined
	// the partition. It requires cluster version 9.
	JoinEpoch uint64
}

// TransferRequest copies at most MaxRows rows to a drive. The drive must have accepted a
// WedgeRequest with the same Term and Floor.
//
// If Floor is zero, the request instead removes the rows, whose states must be zero. There are three
// cases:
//
//   - If a row has a JoinEpoch, the drive is a member. It keeps the row if it has installed or
//     wedged that epoch or a later one.
//   - If Transition is set, the drive is joining, and must have been wedged under that Term. This
//     requires cluster version 9.
//   - Otherwise, the drive must be neither a member of the partitions nor joining them.
type TransferRequest struct {
	Drive            uint16
	Transition, Term uint64
	Floor            Ballot
	Rows             []TransferRow
}

// TransferReply lists the indexes of the rows that must be resent with Whole set. The other rows
// are durable.
type TransferReply struct {
	Behind []uint32
}

// InstallEpochRequest makes a drive a member of partitions in new epochs. Floors holds the lower
// bound for ballots in each partition. The drive serves an epoch once it has received this request
// and the layout contains that epoch.
//
// If Transition and Term are zero, the request is for a member that was offline when the epoch
// started. The layout must then already contain the epoch.
type InstallEpochRequest struct {
	Drive            uint16
	Transition, Term uint64
	Partitions       []uint32
	Epochs           []uint64
	Floors           []Ballot
	Fences           []Fence
}
