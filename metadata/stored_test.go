package metadata

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"os"
	"reflect"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
)

// sampleRow returns the golden row, in which every field is set.
func sampleRow() (r Row) {
	raw, err := os.ReadFile("record/testdata/row.hex")
	if err != nil {
		panic(err)
	}
	b, err := hex.DecodeString(strings.TrimSpace(string(raw)))
	if err == nil {
		err = r.Unmarshal(b)
	}
	if err != nil {
		panic(err)
	}
	return r
}

func TestHeadRowOfSmallObjectIsSmall(t *testing.T) {
	b := Ballot{Counter: 1790000000000000, Proposer: 0x1122334455667788}
	r := Row{Ballot: b, Decided: true, State: State{ID: b, NextSeq: 2, Ring: []RingEntry{{Op: 0x1122334455667788, Ballot: b}},
		Current: &Version{Kind: VersionObject, Seq: 1, ModTime: 1790000000123456789, Size: 4096, ETag: "d41d8cd98f00b204e9800998ecf8427e",
			Headers: []Field{{Name: "content-type", Value: "application/octet-stream"}}, Owner: strings.Repeat("0f", 32),
			Checksums: []Checksum{{Algorithm: 5, Value: make([]byte, 8)}},
			Data:      &Data{ID: erasure.DataID{1}, Profile: erasure.Profile{Data: 2, Parity: 2}, Size: 4096}}}}
	a := addr("some/ordinary/key")
	if n := len(encodeRow(headKey(&a), &r)); n > 250 {
		t.Errorf("the row takes %d bytes, want at most 250", n)
	}
}

func TestStoredRowsFailWhenAnyBitFlipsOrTheKeyIsWrong(t *testing.T) {
	r := sampleRow()
	a, other := addr("k"), addr("l")
	key := headKey(&a)
	value := encodeRow(key, &r)
	if _, err := decodeRow(key, value); err != nil {
		t.Fatal(err)
	}
	if _, err := decodeRow(headKey(&other), value); !errs.Is(err, errs.Corrupt) {
		t.Errorf("under another key: %v, want kind Corrupt", err)
	}
	for i := range len(value) * 8 {
		bad := bytes.Clone(value)
		bad[i/8] ^= 1 << (i % 8)
		if _, err := decodeRow(key, bad); !errs.Is(err, errs.Corrupt) {
			t.Fatalf("bit %d: %v, want kind Corrupt", i, err)
		}
	}
	newer := withSum(key, append([]byte{rowFormat + 1}, value[1:len(value)-4]...))
	if _, err := decodeRow(key, newer); !errs.Is(err, errs.Unsupported) {
		t.Errorf("a newer format: %v, want kind Unsupported", err)
	}
}

func TestDatabaseKeysSortLikeAddresses(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	random := func() Address {
		a := Address{Kind: RegisterKind(1 + rng.IntN(3)), Bucket: uint64(rng.IntN(2)) << 40}
		for range 1 + rng.IntN(4) {
			a.Key = append(a.Key, []byte{0, 1, 0xfe, 0xff, 'a'}[rng.IntN(5)])
		}
		if a.Kind != KindObject {
			a.Upload = UploadID{byte(1 + rng.IntN(2)), 0}
		}
		if a.Kind == KindPart {
			a.Part = uint32(1 + rng.IntN(300))
		}
		return a
	}
	cmpAddr := func(a, b *Address) int {
		if a.Kind != b.Kind {
			return int(a.Kind) - int(b.Kind)
		}
		if a.Bucket != b.Bucket {
			return bytes.Compare(fmt.Appendf(nil, "%020d", a.Bucket), fmt.Appendf(nil, "%020d", b.Bucket))
		}
		if c := bytes.Compare(a.Key, b.Key); c != 0 {
			return c
		}
		if c := bytes.Compare(a.Upload[:], b.Upload[:]); c != 0 {
			return c
		}
		return int(a.Part) - int(b.Part)
	}
	sign := func(n int) int { return max(-1, min(1, n)) }
	for range 20000 {
		a, b := random(), random()
		ka, kb := headKey(&a), headKey(&b)
		if got, want := bytes.Compare(ka, kb), sign(cmpAddr(&a, &b)); got != want {
			t.Fatalf("%+v and %+v: keys compare %d, want %d", a, b, got, want)
		}
		back, rest, err := cutAddress(ka[1:])
		if err != nil || len(rest) != 0 || !reflect.DeepEqual(back, a) {
			t.Fatalf("%+v reads back as %+v, %x, %v", a, back, rest, err)
		}
		if bytes.HasPrefix(a.Key, b.Key) && a.Kind == b.Kind && a.Bucket == b.Bucket {
			if p := prefixKey(b.Kind, b.Bucket, b.Key); !bytes.HasPrefix(ka, p) {
				t.Fatalf("the key %x does not start with %x", ka, p)
			}
		}
	}
	a := addr("k")
	if bytes.Compare(versionKey(&a, 2), versionKey(&a, 1)) >= 0 {
		t.Error("the newest version does not come first")
	}
	for _, seq := range []uint64{0, 1, 5, 1 << 40} {
		for _, below := range []uint64{0, 1, 5, 6, ^uint64(0)} {
			lower, upper := versionSpan(&a, below)
			k := versionKey(&a, seq)
			in := bytes.Compare(lower, k) <= 0 && bytes.Compare(k, upper) < 0
			if in != (seq < below) {
				t.Errorf("seq %d below %d: %v", seq, below, in)
			}
		}
	}
}

// FuzzStoreKey checks that if a database key parses as an address, encoding that address yields the
// same key.
func FuzzStoreKey(f *testing.F) {
	a := addr("a\x00b")
	f.Add(headKey(&a)[1:])
	f.Fuzz(func(t *testing.T, b []byte) {
		a, rest, err := cutAddress(b)
		if err != nil {
			return
		}
		if got := append(appendAddress(nil, &a), rest...); !bytes.Equal(got, b) {
			t.Fatalf("%x was decoded as %+v and re-encoded as %x, want the same bytes", b, a, got)
		}
	})
}

// FuzzStoredRow checks that no stored value makes a drive panic.
func FuzzStoredRow(f *testing.F) {
	a := addr("k")
	key := headKey(&a)
	r := sampleRow()
	f.Add(encodeRow(key, &r))
	f.Fuzz(func(t *testing.T, b []byte) {
		_, _ = decodeRow(key, b)
		_, _ = decodeRow(key, withSum(key, append([]byte{rowFormat}, b...)))
		_, _ = decodeVersion(key, withSum(key, append([]byte{rowFormat}, b...)))
		for _, p := range []func([]byte) error{new(UnsettledRow).unmarshal, new(RepairRow).unmarshal, new(GarbageRow).unmarshal, new(epochRow).unmarshal} {
			_ = p(b)
		}
	})
}
