package machine

import "testing"

// If the size is unknown, the server limits its heap to the minimum.
func TestPhysicalMemoryIsKnown(t *testing.T) {
	if got := PhysicalMemory(); got < 256<<20 || got > 1<<46 {
		t.Errorf("PhysicalMemory() = %d, want between 256 MiB and 64 TiB", got)
	}
}
