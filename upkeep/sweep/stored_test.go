package sweep

import (
	"encoding/json"
	"testing"
)

// The job state on the drives is also read by other releases. Fields may be added, but existing
// fields must keep their names, encodings and meanings.
func TestSavedStateStaysReadable(t *testing.T) {
	for _, c := range []struct {
		name string
		v    any
		want string
	}{
		{"a sweep that runs once per period", new(Periodic), `{"Last":"2027-01-15T08:00:02Z"}`},
	} {
		if err := json.Unmarshal([]byte(c.want), c.v); err != nil {
			t.Errorf("%s: %v", c.name, err)
			continue
		}
		if b, err := json.Marshal(c.v); err != nil || string(b) != c.want {
			t.Errorf("%s:\n got %s\nwant %s (%v)", c.name, b, c.want, err)
		}
	}
}
