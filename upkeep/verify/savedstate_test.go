package verify

import (
	"encoding/json"
	"testing"
)

// Other releases read both the job state on the drives and the check messages that processes
// exchange. Fields may be added, but existing fields must keep their names, encodings and meanings.
func TestSavedStateStaysReadable(t *testing.T) {
	const checkJSON = `{"Serial":2,"Begun":"2027-01-15T08:00:03Z","Light":true,"After":"Bgc=","Walked":true,"Done":9,` +
		`"Total":10,"Shards":11,"Bytes":12,"TotalBytes":13,"Bad":14,"Repaired":15,` +
		`"Verified":"2027-01-15T08:00:16Z","VerifiedFrom":"2027-01-15T08:00:17Z",` +
		`"Read":"2027-01-15T08:00:18Z","VerifiedRegisters":19,"VerifiedShards":20,"VerifiedBytes":21,` +
		`"Tainted":"w","Away":[24,25],"Again":"a","Auto":"2027-01-15T08:00:27Z","Lost":["Hh8=","ISI="]}`
	const jobJSON = `{"Kind":"l","Drive":38,"State":"n","Phase":"o","Begun":"2027-01-15T08:00:41Z",` +
		`"Ended":"2027-01-15T08:00:42Z","Done":43,"Total":44,"Shards":45,"Bytes":46,"BytesPerSecond":47,` +
		`"RegistersPerSecond":48,"Remaining":49,"Bad":50,"Repaired":51,"LastErr":"a","Moves":53,` +
		`"MovesDone":54,"Swaps":55,"Pause":56,"LongestPause":57}`
	for _, tc := range []struct {
		name  string
		state any
		want  string
	}{
		{"check", new(checkState), checkJSON},
		{"scrub", new(scrubState),
			`{"Begun":"2027-01-15T08:00:02Z","Fast":true,"After":"BQY=","Chunk":7,"Total":8,"Shards":9,` +
				`"Bytes":10,"Bad":11,"LastBegun":"2027-01-15T08:00:12Z","PrevBegun":"2027-01-15T08:00:13Z",` +
				`"LastDone":"2027-01-15T08:00:14Z"}`},
		{"lost", new(localLostList), `{"Names":["BAU=","Bwg="]}`},
		{"check message", new(checkMessage), `{"Taint":"c","Away":[4,5],"Want":true}`},
		{"check report", new(checkReport), `{"State":` + checkJSON + `,"Job":` + jobJSON + `,"Ended":[` + jobJSON + `],"Lost":["aWo=","bG0="],"MoreLost":true}`},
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
