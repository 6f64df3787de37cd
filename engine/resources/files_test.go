package resources

import (
	"testing"

	"github.com/ostraka/ostraka/internal/budget"
)

func TestFileDescriptorsAreDividedWithinTheLimit(t *testing.T) {
	const memory = 4 << 30
	for _, c := range []struct {
		files, drives int
		cluster       bool
	}{{256, 4, false}, {1024, 4, false}, {1024, 12, true}, {4096, 12, true}, {65536, 36, true}, {1 << 20, 4, false}, {1024, 0, true}} {
		s := divideFiles(c.files, memory, 2, c.drives, c.cluster)
		sum, bytes := int64(s.DatabaseFiles*c.drives+s.Connections), int64(0)
		bodies := divideBodies(memory, memory, s, c.drives, c.cluster)
		for k, l := range bodies.Limits {
			if c.drives > 0 {
				sum += l.Files
			}
			if budget.Kind(k) != budget.Other {
				bytes += l.Bytes
			}
		}
		if sum > int64(c.files-ownFiles) || bytes+int64(bodies.Decoders)*decoderMemory > memory {
			t.Errorf("%+v: %+v and %+v need %d files and %d bytes, which exceeds the limits", c, s, bodies, sum, bytes)
		}
		if s.Connections < s.Requests || s.Requests < leastServing || bodies.Streams >= int64(s.Connections) {
			t.Errorf("%+v: %+v leaves no connections for requests", c, s)
		}
	}
	// If the file descriptor limit is too low to be divided, each share must still get its minimum.
	if s := divideFiles(64, memory, 2, 4, false); s.Requests < leastServing || s.Connections != leastConns || s.DatabaseFiles != leastStore {
		t.Errorf("with 64 files, the shares are %+v, want the minimums", s)
	}
}

func TestLimitsFollowTheMachine(t *testing.T) {
	for _, c := range []struct {
		heap                  int64
		cpus, requests, conns int
	}{{128 << 20, 2, 64, 1024}, {256 << 20, 32, 128, 2048}, {4 << 30, 2, 1024, 32768}, {32 << 30, 32, 8192, 262144}} {
		if s := divideFiles(1<<20, c.heap, c.cpus, 4, false); s.Requests != c.requests || s.Connections != c.conns || s.DatabaseFiles != mostStore {
			t.Errorf("%+v: got %+v", c, s)
		}
	}
	if set, unset := bodyMemory(512<<20, 10<<30), bodyMemory(0, 10<<30); set != 256<<20 || unset != 4<<30 {
		t.Errorf("%d bytes for bodies with a memory limit, and %d without", set, unset)
	}
}
