package node

import (
	"context"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/fields"
)

// spaceReporter is a drive that reports its free space. Drive does not include the method, because
// that would break its implementations in other modules.
type spaceReporter interface {
	Space(ctx context.Context) (disk.Space, error)
}

var (
	_ spaceReporter = (*disk.Drive)(nil)
	_ spaceReporter = (*Remote)(nil)
	_ spaceReporter = (*supervisedDrive)(nil)
	_ spaceReporter = codec{}
)

// SpaceOf returns the free space of a drive. The error is of kind Unsupported if the drive, or the
// build of its node, cannot report it.
func SpaceOf(ctx context.Context, d Drive) (disk.Space, error) {
	reporter, ok := d.(spaceReporter)
	if !ok {
		return disk.Space{}, errs.E("node.SpaceOf", errs.Unsupported, "the drive does not report its free space")
	}
	return reporter.Space(ctx)
}

// Space calls disk.Drive.Space.
func (s stub) Space(ctx context.Context) (disk.Space, error) {
	r, err := spaceMethod.call(ctx, s, new(empty))
	if err != nil {
		return disk.Space{}, err
	}
	return disk.Space(*r), nil
}

type space disk.Space

func (m *space) AppendTo(b []byte) []byte {
	b = fields.AppendUint(b, 1, m.Total)
	b = fields.AppendUint(b, 2, m.Avail)
	b = fields.AppendUint(b, 3, m.Reserve)
	return fields.AppendBool(b, 4, m.Full)
}

func (m *space) Unmarshal(b []byte) error {
	*m = space{}
	f := read(b)
	for f.Next() {
		switch f.Num {
		case 1:
			m.Total = f.Uint64()
		case 2:
			m.Avail = f.Uint64()
		case 3:
			m.Reserve = f.Uint64()
		case 4:
			m.Full = f.Bool()
		default:
			f.Unknown()
		}
	}
	return f.Err()
}
