package record

import (
	"bytes"
	"encoding/hex"
	"flag"
	"os"
	"reflect"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
)

var update = flag.Bool("update", false, "rewrite the golden files")

// codec is the interface that every message implements.
type codec interface {
	AppendTo([]byte) []byte
	Unmarshal([]byte) error
}

func sampleVersion() Version {
	return Version{Kind: VersionObject, Seq: 3, ID: VersionID{7: 3, 15: 9}, ModTime: 1790000000123456789, Size: 4096,
		ETag: "d41d8cd98f00b204e9800998ecf8427e", Class: "REDUCED_REDUNDANCY", Headers: []Field{{"content-type", "text/plain"}},
		Meta: []Field{{"a", "b"}, {"a", ""}}, Tags: []Field{{"k", "v"}}, Owner: strings.Repeat("0f", 32),
		Checksums: []Checksum{{Algorithm: 2, Composite: true, Value: []byte{1, 2, 3, 4}, Parts: 3}},
		Data: &Data{ID: erasure.DataID{1}, Profile: erasure.Profile{Data: 2, Parity: 2}, Size: 4096, ChunkSize: 1 << 26,
			Transforms: []Transform{{Kind: 1, Params: []byte{9}}}},
		PartCount: 2, Manifest: &Data{ID: erasure.DataID{2}, Size: 1}, Upload: UploadID{3}, RetainUntil: 1800000000, RetainMode: 2,
		LegalHold: true, Replication: []byte("r"), Status: UploadCompleting, ChecksumAlgo: 1, ChecksumType: 2,
		Completed: &Version{Kind: VersionObject, Seq: 1, ETag: "abc-2", Owner: "somebody"},
		Extra:     protowire.AppendVarint(protowire.AppendTag(nil, 1000, protowire.VarintType), 5)}
}

func sampleState() State {
	v := sampleVersion()
	return State{ID: Ballot{1790000000000000, 0x1122334455667788}, Prev: Ballot{5, 6}, Index: 4, Current: &v, Older: 2, NextSeq: 4, NullSeq: 1,
		Ring: []RingEntry{{1, Ballot{5, 6}}, {0xffffffffffffffff, Ballot{1790000000000000, 0x1122334455667788}}}, Low: Ballot{3, 4},
		Dead:  []DeadData{{Data: *v.Data, Manifest: true, Upload: UploadID{8}}},
		Delta: Delta{Put: []Version{{Kind: VersionDeleteMarker, Seq: 2}}, Drop: []uint64{1, 0, 300}},
		Extra: protowire.AppendString(protowire.AppendTag(nil, 1001, protowire.BytesType), "x")}
}

func sampleRow() Row {
	s := sampleState()
	before := State{ID: Ballot{5, 6}, NextSeq: 2}
	return Row{Ballot: s.ID, State: s, Undo: &Undo{Row: &Row{Ballot: Ballot{7, 8}, Decided: true, State: before},
		Put: []Version{{Seq: 1}}, Added: []uint64{2}, Lossy: true, Lost: []DeadData{{Data: Data{ID: erasure.DataID{4}}}}}}
}

func samples() map[string]codec {
	h := Header{Drive: 3, Partition: 17, Epoch: 2, BucketEpoch: 1, Deadline: 1790000000000000000, Trace: [16]byte{1, 2}}
	a := Address{Kind: KindPart, Bucket: 7, Key: []byte("k\x00\xff"), Upload: UploadID{5}, Part: 10000}
	b := Ballot{1790000000000000, 77}
	v, s, r := sampleVersion(), sampleState(), sampleRow()
	q := Query{Seqs: []uint64{1, 2}, Below: ^uint64(0)}
	sent := r
	sent.Undo = nil
	return map[string]codec{
		"address": &a, "upload": &Version{Kind: VersionUpload, Status: UploadOpen,
			Since: &Held{Seq: 3, ModTime: 1790000000123456789, NextSeq: 5}}, "data": v.Data,
		"data-wide": &Data{ID: erasure.DataID{1}, Profile: erasure.Profile{Data: 2, Parity: 1}, Size: 7, Width: 6},
		"version":   &v, "state": &s, "row": &r, "header": &h,
		"persist":  &Persist{Data: *v.Data, Index: 3, Inline: []byte("i")},
		"events":   &State{ID: b, NextSeq: 2, Events: []Event{{At: Ballot{7, 8}, Note: []byte("note")}, {At: b, Note: []byte("own")}}},
		"shared":   &State{ID: b, NextSeq: 9, Shared: []SharedData{{ID: erasure.DataID{1}, Seqs: []uint64{2, 300}}, {ID: erasure.DataID{2}, Seqs: []uint64{8}, Parts: 1 << 40}}},
		"acl":      &Version{Kind: VersionObject, Seq: 1, ACL: []byte{1, 2}},
		"appended": &Version{Kind: VersionObject, Seq: 1, Size: 9, Tail: []Appended{{Size: 5, Data: *v.Data}, {Size: 4, Data: Data{ID: erasure.DataID{2}, Size: 4}}}},
		"imported": &Version{Kind: VersionObject, Seq: 1 << 32, ForeignID: "0b1f2a3c-0000-4000-8000-00000000000a"},
		"annotated": &Version{Kind: VersionObject, Seq: 1, Annotated: 9,
			Annotations: []Annotation{{Name: "a", Size: 9, ETag: "00112233445566778899aabbccddeeff", ModTime: 5,
				Checksums: v.Checksums, Data: *v.Data},
				{Name: "b.c", ETag: "x-1", Data: Data{ID: erasure.DataID{2}}}}},
		"encryption":          &Version{Kind: VersionObject, Seq: 1, Encryption: []byte{1, 2}},
		"prepare":             &PrepareRequest{Header: h, Address: a, Ballot: b, Persist: &Persist{}, Query: q, Orphan: erasure.DataID{9}},
		"prepare-reply":       &PrepareReply{Promised: true, Hint: b, Row: &sent, Floor: b, Have: true, PersistKind: 12, Versions: []Version{v}, Names: true},
		"accept":              &AcceptRequest{Header: h, Address: a, Ballot: s.ID, State: s, Whole: true, Full: []Version{v, {}}},
		"accept-body":         &AcceptRequest{Header: h, Address: a, Ballot: b, State: State{ID: b, WithBody: true}, Body: &Persist{Data: *v.Data, Index: 1, Inline: []byte("i")}},
		"prepare-room":        &PrepareRequest{Header: h, Address: a, Ballot: b, Room: true},
		"prepare-grows":       &PrepareRequest{Header: h, Address: a, Ballot: b, Grows: true},
		"read-unannotated":    &ReadRequest{Header: h, Address: a, Unannotated: true},
		"read-spare":          &ReadRequest{Header: h, Address: a, Inline: true, Spare: true},
		"read-page":           &ReadRequest{Header: h, Address: a, Query: Query{Below: 9, Page: 1001}},
		"versions-body":       &VersionsRequest{Header: h, Address: a, Body: true},
		"versions-listed":     &VersionsRequest{Header: h, Address: a, Listed: true},
		"versions-brief":      &VersionsRequest{Header: h, Address: a, Listed: true, Brief: true},
		"scan-folders":        &ScanRequest{Header: h, Kind: KindObject, Delimiter: []byte("/"), OmitDeletedWitnesses: true},
		"scan-brief":          &ScanRequest{Header: h, Kind: KindObject, OmitDeleted: true, Brief: true, MaxBytes: 8192},
		"versions-reply-body": &VersionsReply{Body: []byte("i")},
		"transfer-body":       &TransferRequest{Floor: b, Rows: []TransferRow{{Address: a, State: State{ID: b, WithBody: true}, Whole: true, Body: &Persist{Data: *v.Data, Inline: []byte("i")}}}},
		"prepares":            &Prepares{{Header: h, Address: a, Ballot: b, Query: q}, {}},
		"accepts":             &Accepts{{Header: h, Address: a, Ballot: s.ID, State: State{ID: b}}, {}},
		"prepares-reply":      &PrepareReplies{{PrepareReply: PrepareReply{Promised: true, Row: &sent}}, {Kind: 7}},
		"accepts-reply":       &AcceptReplies{{AcceptReply: AcceptReply{Accepted: true}}, {Kind: 7}},
		"accept-reply":        &AcceptReply{Accepted: true, Behind: true, Hint: b},
		"decisions":           &Decisions{{Header: h, Address: a, Ballot: b, Settled: true, Missing: []uint8{0, 3}}, {}},
		"read":                &ReadRequest{Header: h, Address: a, Query: q, Inline: true, InlineID: erasure.DataID{1}},
		"read-reply":          &ReadReply{Row: &sent, Floor: b, Versions: []Version{v}, Inline: []byte("x"), InlineID: erasure.DataID{1}},
		"versions":            &VersionsRequest{Header: h, Address: a, Below: ^uint64(0), Limit: 5}, "versions-reply": &VersionsReply{Row: &sent, Versions: []Version{v}, More: true},
		"install": &InstallRequest{Header: h, Address: a, Row: sent, Whole: true, Full: []Version{v}},
		"pin":     &PinRequest{Header: h, Data: erasure.DataID{1}, Chunk: 4, Ballot: b}, "pin-reply": &PinReply{Have: true, Hint: b},
		"scan": &ScanRequest{Header: h, Kind: KindUpload, Bucket: 7, Prefix: []byte("p"),
			After: []byte("q"), AfterPrefix: true, AfterSub: make([]byte, 16), Delimiter: []byte("/"), Limit: 9,
			Upload: UploadID{1}, From: 3},
		"scan-reply": &ScanReply{Entries: []ScanEntry{{Address: a, Prefix: []byte("p/"), Row: &sent}, {Row: &Row{}}}, Truncated: true},
		"node-scan":  &NodeScanRequest{Scan: ScanRequest{Bucket: 7, Limit: 9}, Drives: []uint16{3, 300}, Limits: []uint32{0, 5}},
		"node-scan-reply": &NodeScanReply{Page: ScanReply{Entries: []ScanEntry{{Address: a, head: scanHead{ballot: b, enc: PutBallot(nil, 1, b)}}},
			Truncated: true},
			Holders: []uint64{2}, Drives: []ScannedDrive{{}, {Responded: true, Names: 1, Over: []EndedEpoch{{3, 2}}}}},
		"scan-reply-over": &ScanReply{Over: []EndedEpoch{{0, 1}, {3, 2}, {4095, 300}}},
		"rows":            &RowsRequest{After: &a, Slices: []uint16{0, 7, 4095}, Limit: 5, Marked: true},
		"rows-reply":      &RowsReply{Rows: []RegisterRow{{Address: a, Row: &sent, Unsettled: true}, {Address: a}}, Next: &a, More: true},
		"lookup":          &LookupRequest{Addresses: []Address{a, {}}},
		"usage":           &UsageRequest{Slices: []uint16{0, 7, 4095}, Count: 500, Anew: 1790000000123456789},
		"usage-reply": &UsageReply{Buckets: []BucketUsage{{Bucket: 7, Usage: Usage{{UsageCurrent, "", 3, 1 << 40}, {UsageNoncurrent, "REDUCED_REDUNDANCY", 1, 0},
			{UsageMarkers, "", 2, 0}, {UsageUploads, "", 0, -5}}}, {Bucket: 9}}, Inexact: []uint16{1, 2}, Counted: 1790000000123456789, Counting: true},
		"wedge":          &WedgeRequest{Drive: 3, Transition: 5, Term: 2, Floor: b, Partitions: []uint32{0, 4095}, Epochs: []uint64{1, 3}},
		"wedge-takeover": &WedgeRequest{Transition: 5, Term: 2, Superseded: Superseded{3: 7, 4: 1}},
		"wedge-reply": &WedgeReply{Done: true, Hint: b, Refused: []uint32{9}, Begun: []uint32{4}, Floors: []Ballot{{}, b}, Installed: []uint64{0, 2},
			Fences: []Fence{{Bucket: 7, Epoch: 3}, {}}},
		"transfer": &TransferRequest{Drive: 3, Transition: 5, Term: 2, Floor: b, Rows: []TransferRow{
			{Address: a, Partition: 17, Decided: true, State: s, Whole: true, Full: []Version{v}}, {State: State{ID: b}}}},
		"transfer-reply": &TransferReply{Behind: []uint32{0, 3}},
		"install-epoch": &InstallEpochRequest{Drive: 3, Transition: 5, Term: 2, Partitions: []uint32{0, 17}, Epochs: []uint64{2, 4},
			Floors: []Ballot{b, {}}, Fences: []Fence{{Bucket: 7, Epoch: 3}}},
		"fence": &FenceRequest{Header: h, Bucket: 7, Epoch: 3}, "drop": &DropRequest{Header: h, Address: a, Ballot: b},
	}
}

func fresh(c codec) codec { return reflect.New(reflect.TypeOf(c).Elem()).Interface().(codec) }

func TestMessagesReadBackAsTheyWereWritten(t *testing.T) {
	for name, m := range samples() {
		b := m.AppendTo(nil)
		got := fresh(m)
		if err := got.Unmarshal(b); err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		if !reflect.DeepEqual(got, m) {
			t.Errorf("%s: got %+v\nwant %+v", name, got, m)
		}
		if again := got.AppendTo(nil); !bytes.Equal(again, b) {
			t.Errorf("%s was re-encoded as %x, want %x", name, again, b)
		}
		for i := range b { // Decoding a truncated message must not panic.
			_ = fresh(m).Unmarshal(b[:i])
		}
		unknown := protowire.AppendVarint(protowire.AppendTag(bytes.Clone(b), 999, protowire.VarintType), 1)
		if err := fresh(m).Unmarshal(unknown); !errs.Is(err, errs.Unsupported) {
			t.Errorf("%s with an unknown field: got %v, want unsupported", name, err)
		}
		optional := protowire.AppendVarint(protowire.AppendTag(bytes.Clone(b), 2000, protowire.VarintType), 1)
		got = fresh(m)
		if err := got.Unmarshal(optional); err != nil {
			t.Errorf("%s with an optional field: %v", name, err)
		}
		if name == "version" || name == "state" {
			if again := got.AppendTo(nil); !bytes.Equal(again, optional) {
				t.Errorf("%s does not keep an optional field", name)
			}
		}
	}
}

func TestGoldenEncodings(t *testing.T) {
	for name, m := range samples() {
		path := "testdata/" + name + ".hex"
		got := hex.EncodeToString(m.AppendTo(nil)) + "\n"
		if *update {
			if err := os.WriteFile(path, []byte(got), 0o644); err != nil {
				t.Fatal(err)
			}
			continue
		}
		want, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		if got != string(want) {
			t.Errorf("the encoding of %s has changed, and drives with the old one exist:\ngot  %swant %s", name, got, want)
		}
	}
}

// FuzzUnmarshal checks that any message that decodes successfully can be encoded again, and that
// the new encoding survives a round trip.
func FuzzUnmarshal(f *testing.F) {
	kinds := []string{"version", "state", "row", "prepare", "prepare-reply", "accept", "decisions", "read", "read-reply", "versions-reply",
		"install", "scan", "scan-reply", "pin", "fence", "drop", "address",
		"rows", "rows-reply", "lookup", "wedge", "wedge-reply", "transfer", "transfer-reply", "install-epoch", "usage", "usage-reply", "shared", "events",
		"node-scan"}
	all := samples()
	for i, k := range kinds {
		f.Add(uint8(i), all[k].AppendTo(nil))
	}
	f.Fuzz(func(t *testing.T, kind uint8, b []byte) {
		m := fresh(all[kinds[int(kind)%len(kinds)]])
		if err := m.Unmarshal(b); err != nil {
			if k := errs.KindOf(err); k != errs.Corrupt && k != errs.Unsupported {
				t.Fatalf("got an error of kind %v, want Corrupt or Unsupported", k)
			}
			return
		}
		once := m.AppendTo(nil)
		again := fresh(m)
		if err := again.Unmarshal(once); err != nil {
			t.Fatalf("the encoded message does not parse: %v", err)
		}
		if twice := again.AppendTo(nil); !bytes.Equal(once, twice) {
			t.Fatalf("the message was encoded as %x and then as %x, want the same bytes", once, twice)
		}
	})
}

// BenchmarkMessages encodes and decodes the messages of a PUT and a GET of a small object.
func BenchmarkMessages(b *testing.B) {
	at := Ballot{1790000000000000, 0x1122334455667788}
	s := State{ID: at, NextSeq: 2, Ring: []RingEntry{{0x1122334455667788, at}},
		Current: &Version{Kind: VersionObject, Seq: 1, ModTime: 1790000000123456789, Size: 4096, ETag: "d41d8cd98f00b204e9800998ecf8427e",
			Headers: []Field{{"content-type", "application/octet-stream"}}, Owner: strings.Repeat("0f", 32),
			Checksums: []Checksum{{Algorithm: 5, Value: make([]byte, 8)}},
			Data:      &Data{ID: erasure.DataID{1}, Profile: erasure.Profile{Data: 2, Parity: 2}, Size: 4096}}}
	h, a := Header{Drive: 3, Partition: 17, Epoch: 2, BucketEpoch: 1, Deadline: 1790000000000000000}, Address{Kind: KindObject, Bucket: 7, Key: []byte("some/ordinary/key")}
	inline := make([]byte, 2<<10)
	for _, x := range []struct {
		name string
		m    codec
	}{
		{"prepare", &PrepareRequest{Header: h, Address: a, Ballot: at, Persist: &Persist{Data: *s.Current.Data, Inline: inline}}},
		{"accept", &AcceptRequest{Header: h, Address: a, Ballot: at, State: s}},
		{"read-reply", &ReadReply{Row: &Row{Ballot: at, Decided: true, State: s}, Inline: inline}},
	} {
		buf := x.m.AppendTo(nil)
		b.Run(x.name+"/encode", func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				buf = x.m.AppendTo(buf[:0])
			}
		})
		got := fresh(x.m)
		b.Run(x.name+"/decode", func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				if err := got.Unmarshal(buf); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

func TestOnlyLowerCaseDigitsArePacked(t *testing.T) {
	for s, packed := range map[string]bool{"0123456789abcdef": true, "0123456789abcdeF": false, "0123456789abcdeg": false, "0123456789abcde": false, "0123456789abcdef0": false, "": false} {
		f := Read(appendHex(nil, 1, 2, 8, s))
		switch ok := f.Next(); {
		case !ok && s != "", ok && (f.Num == 2) != packed:
			t.Errorf("%q is in field %d, packed: want %v", s, f.Num, packed)
		case f.Num == 1 && f.String(100) != s, f.Num == 2 && f.hex(8, "") != s:
			t.Errorf("%q changed in a round trip", s)
		}
	}
}

// FuzzUndecodedScanReply checks the lazy decoding of scan replies. Decoding the rows of arbitrary
// input must not panic, and for valid input the result must agree with that of the eager decoder,
// ScanReply.
func FuzzUndecodedScanReply(f *testing.F) {
	f.Add(samples()["scan-reply"].AppendTo(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		var late UndecodedScanReply
		if late.Unmarshal(b) == nil {
			for i := range late.Entries {
				_, _ = late.Entries[i].Decoded(new(Row), i%2 == 0) // Only check for panics.
			}
		}
		var early ScanReply
		if early.Unmarshal(b) != nil {
			return
		}
		if err := late.Unmarshal(early.AppendTo(nil)); err != nil || len(late.Entries) != len(early.Entries) {
			t.Fatalf("%d entries of %d: %v", len(late.Entries), len(early.Entries), err)
		}
		for i, e := range early.Entries {
			if ballot, id, decided := late.Entries[i].Heading(); ballot != e.Row.Ballot || id != e.Row.State.ID && !e.Row.State.ID.IsZero() || decided != e.Row.Decided {
				t.Fatalf("entry %d has the heading %v %v %v, and is %+v", i, ballot, id, decided, e.Row)
			}
		}
	})
}
