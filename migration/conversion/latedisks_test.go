package conversion

import "testing"

func TestOnlyACompleteStoreStartsWithoutALateDisk(t *testing.T) {
	for name, c := range map[string]struct {
		disk diskContents
		want bool
	}{
		"an empty disk":             {diskContents{}, false},
		"MinIO's disk":              {diskContents{hasMinIO: true}, false},
		"an unfinished conversion":  {diskContents{hasStore: true, hasMinIO: true, state: converting}, false},
		"a store without a record":  {diskContents{hasStore: true, hasMinIO: true}, false},
		"a record without a store":  {diskContents{state: complete}, false},
		"a converted store":         {diskContents{hasStore: true, hasMinIO: true, state: complete}, true},
		"a store without any MinIO": {diskContents{isPlainDrive: true, hasStore: true}, true},
	} {
		if got := haveCompleteStore(map[string]diskContents{"/d1": c.disk}); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
