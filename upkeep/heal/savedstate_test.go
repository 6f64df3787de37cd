package heal

import (
	"encoding/json"
	"testing"
)

// The job state on the drives is also read by other releases. Fields may be added, but existing
// fields must keep their names, encodings and meanings.
func TestSavedStateStaysReadable(t *testing.T) {
	for _, tc := range []struct {
		name  string
		state any
		want  string
	}{
		{"orphans", new(orphanState), `{"Last":"2027-01-15T08:00:02Z"}`},
	} {
		if err := json.Unmarshal([]byte(tc.want), tc.state); err != nil {
			t.Errorf("failed to decode the saved state of %s: %v", tc.name, err)
			continue
		}
		if encoded, err := json.Marshal(tc.state); err != nil || string(encoded) != tc.want {
			t.Errorf("the saved state of %s changed in a round trip:\n got %s\nwant %s (error: %v)", tc.name, encoded,
				tc.want, err)
		}
	}
}
