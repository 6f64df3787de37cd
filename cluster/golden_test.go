package cluster

import (
	"encoding/hex"
	"flag"
	"fmt"
	"maps"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/placement"
)

var update = flag.Bool("update", false, "rewrite the golden files")

// encodings lists encoded values that the control plane stores on drives or sends between
// processes. Each entry has a function that decodes and re-encodes the value.
type encodings []struct {
	name  string
	b     []byte
	again func([]byte) ([]byte, error)
}

// goldenCommands returns an example of each command, with all fields that the command uses.
func goldenCommands(t testing.TB) map[string]*command {
	l := testLayout(t, 4)
	id := changeID{15: 7}
	full := bucket.Bucket{ID: 3, Name: "n", Owner: "o", Region: "r", Created: time.Unix(0, 1790000000123456789), Epoch: 2, Deleting: true, Versioning: bucket.Suspended, ObjectLock: true,
		Config: bucket.Parse(map[string][]byte{"cors": []byte("<x/>"), "policy": {}})}
	moves := []placement.Move{{Partition: 5, Position: 1, From: 2, To: 300}, {Partition: 63, Position: 3, From: 1, To: 2}}
	return map[string]*command{
		"init":              {op: opInit, cluster: [16]byte{1}, layout: l, account: Account{"x", "y"}, key: testKey},
		"create bucket":     {op: opCreateBucket, bucket: full, changeID: id},
		"begin delete":      {op: opBeginDelete, id: 3},
		"finish delete":     {op: opFinishDelete, id: 4, epoch: 5},
		"reopen":            {op: opReopen, id: 4, epoch: 5},
		"set versioning":    {op: opSetVersioning, id: 4, versioning: bucket.Suspended},
		"set config":        {op: opSetConfig, id: 3, document: "cors", value: []byte{}},
		"put key":           {op: opPutKey, key: AccessKey{ID: "a", Secret: "s", Account: "x"}},
		"delete key":        {op: opDeleteKey, key: AccessKey{ID: "a"}},
		"barrier":           {op: opBarrier},
		"begin replace":     {op: opBeginReplace, oldDrive: 3, drive: placement.Drive{ID: [16]byte{1}, Node: [16]byte{2}, Zone: "z", Capacity: 1 << 40, Class: "c"}, path: "/d", time: 9},
		"take over":         {op: opTakeOver, id: 4},
		"publish swap":      {op: opPublishSwap, id: 4, term: 5, partitions: []uint32{0, 65535, 1}},
		"finish membership": {op: opFinishMembership, id: 4, term: 5},
		"finish replace":    {op: opFinishReplace, id: 4, term: 5},
		"set settings":      {op: opSetSettings, settings: Settings{true, true, 1 << 60, time.Hour, "", 0}},
		"become cluster":    {op: opBecomeCluster, node: testNode(1, "z")},
		"put node":          {op: opPutNode, node: testNode(3, "z"), time: 4, changeID: id},
		"remove node":       {op: opRemoveNode, node: Node{ID: disk.ID{3}}},
		"add drives":        {op: opAddDrives, node: Node{ID: disk.ID{3}}, drives: []placement.Drive{newDrive(1), newDrive(2)}},
		"put trust":         {op: opPutTrust, value: []byte("opaque"), epoch: 3},
		"expect":            {op: opExpect, value: Expectation{Nodes: 5, Profile: erasure.Profile{Data: 4, Parity: 2}, Reduced: erasure.Profile{Data: 3, Parity: 1}}.append(nil)},
		"lay out":           {op: opLayOut, layout: l, epoch: 1},
		"apply plan": {op: opApplyPlan, time: 8, move: moveCommand{layout: 1, moves: moves, spreads: []uint32{1, 2}, leaving: []uint16{2, 300},
			profile: placement.Profiles{Standard: erasure.Profile{Data: 4, Parity: 2}, Reduced: erasure.Profile{Data: 3, Parity: 1}}}},
		"publish moves":   {op: opPublishMoves, id: 4, term: 5, partitions: []uint32{5}, move: moveCommand{fences: []metadata.Fence{{Bucket: 3, Epoch: 1}, {Bucket: 300, Epoch: 2}}}},
		"revert plan":     {op: opRevertPlan, id: 4},
		"release drive":   {op: opReleaseDrive, id: 4, term: 5, oldDrive: 3},
		"put document":    {op: opPutDocument, collection: "users", document: "ann", value: []byte{}, epoch: 3},
		"delete document": {op: opPutDocument, collection: "users", document: "ann", epoch: 3},
		"finalize":        {op: opFinalize, version: 1},
	}
}

// goldenState returns a state that uses most features, such as buckets, access keys and nodes.
func goldenState(t testing.TB) *State {
	s, _ := applyAll(emptyState(), &command{op: opInit, cluster: [16]byte{9}, layout: testLayout(t, 4), account: Account{"a", "root"}, key: testKey},
		&command{op: opCreateBucket, bucket: bucket.Bucket{Name: "one", Owner: "a", Region: "r", Created: time.Unix(0, 5), ObjectLock: true, Config: bucket.Parse(map[string][]byte{"p": []byte("v")})}},
		&command{op: opCreateBucket, bucket: bucket.Bucket{Name: "two", Owner: "a"}},
		&command{op: opPutKey, key: AccessKey{ID: "k", Secret: "secret-of-k", Account: "a"}},
		&command{op: opSetSettings, settings: Settings{true, false, 1 << 20, time.Hour, "", 0}},
		&command{op: opBecomeCluster, node: testNode(1, "z"), changeID: changeID{1}, time: 5},
		&command{op: opPutNode, node: testNode(2, "y"), changeID: changeID{2}, time: 6},
		&command{op: opAddDrives, node: testNode(2, ""), drives: []placement.Drive{newDrive(9)}, changeID: changeID{3}},
		&command{op: opPutTrust, value: []byte("t"), changeID: changeID{4}},
		// This command fails, and the state records the failure as its result.
		&command{op: opCreateBucket, bucket: bucket.Bucket{Name: "two", Owner: "b"}, changeID: changeID{5}},
	)
	return s
}

func goldenEncodings(t testing.TB) encodings {
	var list encodings
	add := func(name string, b []byte, again func([]byte) ([]byte, error)) {
		list = append(list, struct {
			name  string
			b     []byte
			again func([]byte) ([]byte, error)
		}{name, b, again})
	}
	commands := goldenCommands(t)
	for _, name := range sortedKeys(commands) {
		add("command "+name, commands[name].encode(), func(b []byte) ([]byte, error) {
			c, err := decodeCommand(b)
			return c.encode(), err
		})
	}
	state := func(name string, s *State) {
		add("state "+name, s.encode(), func(b []byte) ([]byte, error) {
			s, err := decodeState(b)
			if err != nil {
				return nil, err
			}
			return s.encode(), nil
		})
	}
	s := goldenState(t)
	state("empty", emptyState())
	state("of a cluster", s)
	replacing, _ := applyAll(s, &command{op: opBeginReplace, oldDrive: 2, drive: newDrive(1), path: "/p", time: 3}, &command{op: opTakeOver, id: 1})
	state("with a replacement", replacing)
	gen, _ := applyAll(s, &command{op: opFinalize, version: 1}, &command{op: opPutDocument, collection: "users", document: "ann", value: []byte("v"), changeID: changeID{6}})
	gen.gen = generation{generationID: generationID{number: 2, startedAt: 1790000000123456789, tag: 1 << 63}, initialIndex: 3, parent: generationID{number: 1, startedAt: 4, tag: 5}, parentApplied: 2}
	state("finalized, of a second generation", gen)
	planned, _ := applyAll(s)
	planned.lastReplacement = 7
	planned.moves = planState{ended: []PlanRecord{{ID: 3, Layout: 1, Begun: 4, Done: 5, Reverted: true}}, plan: &MovePlan{
		ID:       7,
		Term:     2,
		Layout:   1,
		Begun:    8,
		Total:    4,
		Done:     2,
		Reverted: true,
		Leaving: []uint16{
			2,
		},
		Moves: []placement.PlannedMove{
			{Move: placement.Move{Partition: 5, Position: 1, From: 2, To: 5}, State: placement.MovePublished, At: 9},
			{Move: placement.Move{Partition: 6, From: 2, To: 5}, State: 0, At: 0},
		},
	}}
	state("with a plan", planned)

	add("log entry", encodeLog(&raft.Log{Index: 7, Term: 2, Type: raft.LogConfiguration, Data: []byte("d"), Extensions: []byte("e")}), func(b []byte) ([]byte, error) {
		l, err := decodeLog(b)
		return encodeLog(l), err
	})
	conf := raft.Configuration{Servers: []raft.Server{{Suffrage: raft.Voter, ID: "1-a", Address: "1-a"}}}
	add("snapshot", encodeSnapshot(&raft.SnapshotMeta{Version: 1, ID: "s", Index: 7, Term: 2, Configuration: conf, ConfigurationIndex: 3}, []byte("body")), func(b []byte) ([]byte, error) {
		m, body, err := decodeSnapshot(b)
		if err != nil {
			return nil, err
		}
		return encodeSnapshot(m, body), nil
	})
	d := Document{Revision: 9, Value: []byte("v")}
	add("document's row", appendDocument(nil, &d), func(b []byte) ([]byte, error) {
		d, err := decodeDocument(b, namedDocument([]byte("users\x00ann")))
		return appendDocument(nil, d), err
	})
	bucket := *goldenCommands(t)["create bucket"]
	for name, x := range map[string]any{"none": nil, "bucket": bucket.bucket, "replacement": replacing.replacements[0], "numbers": []uint16{1, 300}, "encoded": encodedResult("x"),
		"error": errs.E("x.Y", errs.Stale, "old"), "exists": error(&existsError{bucket.bucket}), "replacing": error(&replacingError{replacing.replacements[0]})} {
		add("result "+name, encodeResult(x), func(b []byte) ([]byte, error) {
			x, err := decodeResult(b)
			return encodeResult(x), err
		})
	}
	r := reply{isLeader: true, leader: disk.ID{1}, gen: gen.gen.generationID, index: 7, result: []byte("r"), err: errs.E("x.Y", errs.Stale, "old"), state: []byte("s"),
		drives: []uint16{1, 300}, servers: []string{"a", "b"}, known: true, nextPageAfter: []byte("m"), changes: [][]byte{[]byte("c"), []byte("d")}}
	add("reply", r.encode(), func(b []byte) ([]byte, error) {
		r, err := decodeReply(b)
		return r.encode(), err
	})
	p := report{runID: 1 << 63, seq: 4, gen: gen.gen.generationID, applied: 9, drives: map[uint16]driveServer{2: {id: "2-a", running: true}, 300: {}}, memoryServer: "m"}
	add("report", p.encode(), func(b []byte) ([]byte, error) {
		r, err := decodeReport(b)
		return r.encode(), err
	})
	q := statePageRequest{gen: gen.gen.generationID, index: 8, lastDocument: []byte("a\x00b")}
	add("page of a state", q.encode(), func(b []byte) ([]byte, error) {
		q, err := decodeStatePageRequest(b)
		return q.encode(), err
	})
	add("copied", encodeLogPosition(gen.gen.generationID, 9), func(b []byte) ([]byte, error) {
		gen, index, err := decodeLogPosition(b)
		return encodeLogPosition(gen, index), err
	})
	add("given start", registeredStart{number: 4, token: 5, runID: 6, ceilings: map[uint16]uint64{1: 1 << 50, 300: 2}, stoppedCleanly: true}.encode(), func(b []byte) ([]byte, error) {
		g, err := decodeRegisteredStart(b)
		return g.encode(), err
	})
	add("held start", driveStartRecord{4, 5, []uint64{6}}.encode(), func(b []byte) ([]byte, error) {
		h, err := decodeDriveStartRecord(b)
		return h.encode(), err
	})
	add("question who is heard", runStatusRequest{runID: 3, rejected: true, node: disk.ID{4}}.encode(), nil)
	return list
}

// The encodings must match the golden file in both directions, because data written by older builds
// stays on drives and nodes with older builds may still be cluster members.
func TestControlPlaneEncodingsAreUnchanged(t *testing.T) {
	const path = "testdata/encodings.txt"
	got := map[string]string{}
	list := goldenEncodings(t)
	for _, e := range list {
		got[e.name] = hex.EncodeToString(e.b)
	}
	if *update {
		var b strings.Builder
		for _, name := range sortedKeys(got) {
			fmt.Fprintf(&b, "%s: %s\n", name, got[name])
		}
		if err := os.WriteFile(path, []byte(b.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	raw, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	want := map[string]string{}
	for line := range strings.Lines(string(raw)) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), ": ")
		want[name] = value
	}
	if !maps.Equal(got, want) {
		for name := range want {
			if got[name] != want[name] {
				t.Errorf("%s: encoded as\n%s\nwant\n%s", name, got[name], want[name])
			}
		}
		if len(got) != len(want) {
			t.Errorf("%d encodings, and %d in %s", len(got), len(want), path)
		}
	}
	for _, e := range list {
		if e.again == nil {
			continue
		}
		then, err := hex.DecodeString(want[e.name])
		if err != nil {
			t.Fatal(err)
		}
		if again, err := e.again(then); err != nil || hex.EncodeToString(again) != want[e.name] {
			t.Errorf("the stored %s decodes as %x, %v", e.name, again, err)
		}
	}
}
