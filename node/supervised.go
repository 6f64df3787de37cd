package node

import (
	"context"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/stall"
	"github.com/ostraka/ostraka/metadata"
)

// Throttle is called with the length of each read beforehand, and may delay or stop it.
type Throttle = func(ctx context.Context, bytes int) error

// Call is one call to a supervised drive.
type Call struct {
	Drive uint16
	// Size is the number of bytes that the call may have to process. It is 0 for a small call.
	Size int64
	// Throttle is the caller's throttle, or nil. The supervisor may wrap it before passing it to Run.
	Throttle Throttle
	// Run makes the call. It may ignore its context.
	Run func(ctx context.Context, throttle Throttle)
	// Discard, if set, releases the result of an abandoned call. Run must have returned.
	Discard func()
}

// Supervisor runs a call. It returns nil once Call.Run has returned, or an error if it abandons the
// call.
type Supervisor func(ctx context.Context, call Call) error

// Supervised returns a drive that passes every call to d through supervisor. That does not include
// the reads and writes of open shards. Background work uses it for its timeouts.
func Supervised(d Drive, supervisor Supervisor) Drive {
	s := &supervisedDrive{target: d, supervisor: supervisor}
	s.stub = stub{num: d.Num(), supervised: s}
	return s
}

// supervisedDrive gets its unary methods from stub. It does not embed its target, so a method that
// would bypass the supervisor does not compile.
type supervisedDrive struct {
	stub
	target     Drive
	supervisor Supervisor
}

var _ metadata.ManyDropper = (*supervisedDrive)(nil)

// supervise completes call with the function run, and passes it to d's supervisor. If the call is
// abandoned and later succeeds, release, if set, receives its result.
func supervise[T any](
	ctx context.Context, d *supervisedDrive, call Call, run func(context.Context, Throttle) (T, error), release func(T),
) (T, error) {
	var result T
	var runErr error
	call.Drive = d.num
	call.Run = func(ctx context.Context, throttle Throttle) { result, runErr = run(ctx, throttle) }
	if release != nil {
		call.Discard = func() {
			if runErr == nil {
				release(result)
			}
		}
	}
	if err := d.supervisor(ctx, call); err != nil {
		var zero T // The call may still write to result.
		return zero, err
	}
	return result, runErr
}

// CreateShard implements Drive. The writer may keep using its context, so it gets the caller's instead
// of the supervisor's, apart from the watch for slow links.
func (d *supervisedDrive) CreateShard(ctx context.Context, spec disk.ShardSpec) (disk.ShardWriter, error) {
	create := func(supervised context.Context, _ Throttle) (disk.ShardWriter, error) {
		return d.target.CreateShard(stall.WithWatchOf(ctx, supervised), spec)
	}
	return supervise(ctx, d, Call{Size: spec.FileSize}, create, disk.ShardWriter.Abort)
}

// OpenShard implements Drive. As with CreateShard, the source gets the caller's context.
func (d *supervisedDrive) OpenShard(ctx context.Context, id erasure.ShardID) (erasure.Source, error) {
	open := func(supervised context.Context, _ Throttle) (erasure.Source, error) {
		return d.target.OpenShard(stall.WithWatchOf(ctx, supervised), id)
	}
	return supervise(ctx, d, Call{}, open, func(src erasure.Source) { _ = src.Close() }) // It was opened only for reading.
}

// VerifyShard implements Drive.
func (d *supervisedDrive) VerifyShard(ctx context.Context, c erasure.Chunk, index int, throttle Throttle) error {
	verify := func(ctx context.Context, throttle Throttle) (empty, error) {
		return empty{}, d.target.VerifyShard(ctx, c, index, throttle)
	}
	_, err := supervise(ctx, d, Call{Size: erasure.ShardFileSize(c.Profile, c.Size), Throttle: throttle}, verify, nil)
	return err
}

// Scrub implements Drive.
func (d *supervisedDrive) Scrub(ctx context.Context, after erasure.ShardID, limit int, throttle Throttle) (disk.ScrubReport, error) {
	scrub := func(ctx context.Context, throttle Throttle) (disk.ScrubReport, error) {
		return d.target.Scrub(ctx, after, limit, throttle)
	}
	return supervise(ctx, d, Call{Size: scrubBytes, Throttle: throttle}, scrub, nil)
}

// ReadMany implements metadata.ManyDropper. If the target does not, each request is a call of its own.
func (d *supervisedDrive) ReadMany(ctx context.Context, list []metadata.ReadRequest) ([]*metadata.ReadReply, error) {
	many, ok := d.target.(metadata.ManyDropper)
	if !ok {
		return metadata.ReadMany(ctx, d.stub, list)
	}
	read := func(ctx context.Context, _ Throttle) ([]*metadata.ReadReply, error) { return many.ReadMany(ctx, list) }
	return supervise(ctx, d, Call{}, read, nil)
}

// DropMany implements metadata.ManyDropper, in the same way as ReadMany.
func (d *supervisedDrive) DropMany(ctx context.Context, list []metadata.DropRequest) ([]bool, error) {
	many, ok := d.target.(metadata.ManyDropper)
	if !ok {
		return metadata.DropMany(ctx, d.stub, list)
	}
	drop := func(ctx context.Context, _ Throttle) ([]bool, error) { return many.DropMany(ctx, list) }
	return supervise(ctx, d, Call{}, drop, nil)
}
