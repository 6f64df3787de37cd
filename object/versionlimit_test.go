package object

import (
	"errors"
	"testing"
	"time"

	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/metadata/record"
)

func TestKeyAcceptsOnlyAsManyVersionsAsARepairCanCopy(t *testing.T) {
	for _, c := range []struct {
		name     string
		older    uint64
		isMarker bool
		accepted bool
	}{
		{name: "the last version", older: record.MaxVersions - 2, accepted: true},
		{name: "another version", older: record.MaxVersions - 1},
		{name: "the reserved delete marker", older: record.MaxVersions - 1, isMarker: true, accepted: true},
		{name: "another delete marker", older: record.MaxVersions, isMarker: true},
	} {
		current := &metadata.Version{Seq: 5, ID: newVersionID(5, [8]byte{1})}
		base := &metadata.State{Current: current, Older: c.older, NextSeq: 6}
		version := metadata.Version{Seq: 7, ID: newVersionID(7, [8]byte{2})}
		if c.isMarker {
			version.Kind = metadata.VersionDeleteMarker
		}

		_, writeErr := pushVersion(base, nil, new(version), Enabled, [8]byte{3}, time.Now(), new(roundState))
		_, importErr := new(insertion).insert(emptyChange(base), new(version), new(roundState))
		for _, err := range []error{writeErr, importErr} {
			if c.accepted && err != nil || !c.accepted && !errors.Is(err, ErrTooManyVersions) {
				t.Errorf("%s: got the error %v, want accepted: %v", c.name, err, c.accepted)
			}
		}
	}
}

// An earlier release may have stored more versions. A write that adds none must still work.
func TestKeyBeyondTheVersionLimitCanReplaceItsNullVersion(t *testing.T) {
	base := &metadata.State{Current: &metadata.Version{Seq: 5}, NullSeq: 5, Older: record.MaxVersions + 1, NextSeq: 6}
	change, err := pushVersion(base, nil, new(metadata.Version), Suspended, [8]byte{3}, time.Now(), new(roundState))
	if err != nil || change.Older != base.Older {
		t.Errorf("got the change %+v and the error %v, want %d older versions", change, err, base.Older)
	}
}
