package rebalance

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
		{"rebuild", new(rebuildState),
			`{"Replacement":2,"Begun":"2027-01-15T08:00:03Z","After":"Bgc=","Walked":true,"Done":9,` +
				`"Total":10,"Shards":11,"Bytes":12,"TotalBytes":13,"Bad":14,"Repaired":15,"Behind":["EhM=",` + `"FRY="]}`},
		{"move", new(moveProgress),
			`{"Serial":2,"Plan":3,"Round":4,"Upto":5,"After":"ExQ=","Walked":true,"Done":22,"Total":23,` +
				`"Shards":24,"Bytes":25,"TotalBytes":26,"Bad":27,"Repaired":28,"Behind":["HyA=","IiM="],` +
				`"Swaps":36,"Pause":37,"Longest":38}`},
		{"cleanup", new(cleanupState), `{"Layout":2,"Seen":3,"Since":"2027-01-15T08:00:04Z"}`},
	} {
		if err := json.Unmarshal([]byte(tc.want), tc.state); err != nil {
			t.Errorf("failed to decode the saved state of the %s job: %v", tc.name, err)
			continue
		}
		if encoded, err := json.Marshal(tc.state); err != nil || string(encoded) != tc.want {
			t.Errorf("the saved state of the %s job changed after JSON decoding and encoding:\n got %s\nwant %s (error: %v)", tc.name, encoded,
				tc.want, err)
		}
	}
}
