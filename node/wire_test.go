package node

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"os"
	"reflect"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/fields"
	"github.com/ostraka/ostraka/metadata"
)

// samples are messages with every field set.
func samples() []message {
	addr := metadata.Address{Kind: metadata.KindPart, Bucket: 7, Key: []byte("k"), Upload: metadata.UploadID{3}, Part: 4}
	id := erasure.DataID{1, 2}
	data := metadata.Data{ID: id, Profile: erasure.Profile{Data: 4, Parity: 2}, Size: 10}
	ballot := metadata.Ballot{Counter: 1 << 50, Proposer: 1 << 63}
	row := disk.ShardRow{ID: erasure.ShardID{Data: id, Chunk: 2, Index: 3}, Inline: []byte{}, Size: 9, Address: addr, Persisted: time.Unix(5, 7),
		Profile: erasure.Profile{Data: 1}, BodySize: 8}
	bad := disk.ScrubFinding{Row: row, Err: errs.E("x.Y", errs.Corrupt, "rotten")}
	persist := disk.InlineShard{Address: addr, Persist: metadata.Persist{Data: data, Index: 2, Inline: []byte("i")}}
	f := true
	return []message{
		&digests{{1}, {2}}, &dataIDs{id, {9}}, &numbers{0, 1, 1 << 63}, (*flag)(&f), (*shardID)(&row.ID),
		&owner{Bucket: 1, Key: []byte("k"), Upload: [16]byte{1}, Part: 2},
		&createRequest{Handle: [16]byte{1}, Spec: disk.ShardSpec{ID: row.ID, FileSize: 8192, Owner: erasure.Owner{Bucket: 1, Key: []byte("k")}, Replace: true}},
		&openRequest{Handle: [16]byte{1}, ID: shardID(row.ID)}, &handleRequest{Handle: [16]byte{1}, Offset: 1 << 40, Length: 4096},
		(*persistRequest)(&persist), &persistRequests{persist, persist}, (*inlineShard)(&[]byte{}), &inlineShards{nil, {}, []byte("x")},
		&verifyRequest{Chunk: erasure.Chunk{Data: id, Index: 1, Profile: data.Profile, Size: 5, Owner: erasure.Owner{Bucket: 2, Key: []byte("o")}}, Index: 3, Throttled: true},
		&dataRequest{Address: addr, Data: id, Chunk: 1, Guard: ballot}, &pageRequest{After: &addr, Before: time.Unix(1, 2), Limit: 10},
		&shardsRequest{After: shardID(row.ID), Limit: 5, Throttled: true}, (*shardRow)(&row), &shardRows{row, row},
		&failure{errs.E("x.Y", errs.NotFound, "gone")}, &statReply{disk.ShardStat{Row: row, Inline: true}, failure{bad.Err}},
		&scrubReply{disk.ScrubReport{Next: row.ID, More: true, Shards: 3, Bytes: 1 << 40, Bad: []disk.ScrubFinding{bad}}, failure{bad.Err}},
		&usage{3, 1 << 50}, &job{"scrub", []byte{}},
		(*repairRow)(&metadata.RepairRow{Address: addr, Partition: 3, Positions: []uint8{1, 2}, State: ballot}),
		&repairRows{{Address: addr, Partition: 1, Positions: []uint8{5}}},
		&unsettledRows{{Address: addr, Partition: 1, Ballot: ballot, Since: -5, State: ballot}},
		&garbageRows{{At: -9, Address: addr, Partition: 1, Dead: metadata.DeadData{Data: data}, Guard: ballot}},
	}
}

// sampleNames lists the names of the samples in testdata, in order.
var sampleNames = strings.Fields(`digests dataIDs numbers flag shardID owner createRequest openRequest handleRequest persistRequest persistRequests inlineShard
	inlineShards verifyRequest dataRequest pageRequest shardsRequest shardRow shardRows failure statReply scrubReply usage job repairRow repairRows
	unsettledRows garbageRows`)

// The encodings of a protocol version must not change while that version is supported.
func TestMessageEncodingsAreStable(t *testing.T) {
	raw, err := os.ReadFile("testdata/messages-v1.txt") // Version 2 has the same messages.
	if err != nil {
		t.Fatal(err)
	}
	lines := strings.Split(strings.TrimSpace(string(raw)), "\n")
	all := samples()
	if len(lines) != len(all) || len(sampleNames) != len(all) {
		t.Fatalf("%d messages, %d names, %d in testdata, want equal numbers", len(all), len(sampleNames), len(lines))
	}
	for i, m := range all {
		if got := fmt.Sprintf("%s: %x", sampleNames[i], m.AppendTo(nil)); got != lines[i] {
			t.Errorf("the message is now encoded as\n%s\nwant\n%s", got, lines[i])
		}
		_, then, _ := strings.Cut(lines[i], ": ")
		b, err := hex.DecodeString(then)
		if err != nil {
			t.Fatal(err)
		}
		if old := fresh(m); old.Unmarshal(b) != nil || !reflect.DeepEqual(old, m) {
			t.Errorf("the stored encoding of %s is decoded as %+v, want %+v", sampleNames[i], old, m)
		}
	}
}

// Fields added after version 1 must be optional, so that version 1 builds skip them.
func TestVersionOneSkipsNewerFields(t *testing.T) {
	row := repairRow{Partition: 3, Positions: []uint8{1}}
	then := row.AppendTo(nil)
	row.Asked = 1 << 63
	added, ok := bytes.CutPrefix(row.AppendTo(nil), then)
	num, _, n := protowire.ConsumeTag(added)
	if !ok || n < 0 || num < fields.Optional {
		t.Errorf("field %d was added: %x", num, added)
	}
	var again repairRow
	if err := again.Unmarshal(row.AppendTo(nil)); err != nil || !reflect.DeepEqual(again, row) {
		t.Errorf("got %+v, want %+v, %v", again, row, err)
	}
}

func fresh(m message) message { return reflect.New(reflect.TypeOf(m).Elem()).Interface().(message) }

func TestMessagesRoundTrip(t *testing.T) {
	for _, m := range samples() {
		b := m.AppendTo(nil)
		got := fresh(m)
		if err := got.Unmarshal(b); err != nil || !reflect.DeepEqual(got, m) {
			t.Errorf("%T: got %+v, want %+v, %v", m, got, m, err)
		}
		// Add fields from a newer version: an optional one, then a mandatory one.
		if err := fresh(m).Unmarshal(fields.AppendUint(bytes.Clone(b), fields.Optional, 1)); err != nil {
			t.Errorf("%T: an optional field: %v", m, err)
		}
		if err := fresh(m).Unmarshal(fields.AppendUint(bytes.Clone(b), 999, 1)); !errs.Is(err, errs.Unsupported) {
			t.Errorf("%T: an unknown mandatory field: got %v, want kind Unsupported", m, err)
		}
	}
}

// FuzzMessages checks that parsed messages round-trip, and that a parse error is never reported as
// drive corruption.
func FuzzMessages(f *testing.F) {
	all := samples()
	for i, m := range all {
		f.Add(uint8(i), m.AppendTo(nil))
	}
	f.Fuzz(func(t *testing.T, which uint8, b []byte) {
		m := fresh(all[int(which)%len(all)])
		if err := m.Unmarshal(b); err != nil {
			if k := errs.KindOf(parseError(err)); k != errs.Invalid && k != errs.Unsupported {
				t.Errorf("%T: %v (%v), want kind Invalid or Unsupported", m, err, k)
			}
			return
		}
		again := fresh(m)
		if err := again.Unmarshal(m.AppendTo(nil)); err != nil || !bytes.Equal(again.AppendTo(nil), m.AppendTo(nil)) {
			t.Errorf("%T: %+v was decoded as %+v (%v), want the same message", m, m, again, err)
		}
	})
}
