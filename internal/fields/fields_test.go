package fields

import (
	"bytes"
	"encoding/hex"
	"math"
	"reflect"
	"testing"

	"github.com/ostraka/ostraka/internal/errs"
)

var stored = Format{Op: "test.decode", Malformed: errs.Corrupt, MaxOptional: 16}

// sample has one field of each type, followed by unknown fields.
type sample struct {
	n     uint64
	yes   bool
	at    uint64
	raw   []byte
	here  []byte // distinguishes nil from empty
	text  string
	id    [16]byte
	list  []uint32
	inner *sample
	extra []byte
}

func (s *sample) appendTo(b []byte) []byte {
	b = AppendUint(b, 1, s.n)
	b = AppendBool(b, 2, s.yes)
	b = AppendFixed(b, 3, s.at)
	b = AppendBytes(b, 4, s.raw)
	if s.here != nil {
		b = AppendAnyBytes(b, 5, s.here)
	}
	b = AppendString(b, 6, s.text)
	b = AppendID(b, 7, s.id)
	b = AppendUints(b, 8, s.list)
	if s.inner != nil {
		b = AppendMessage(b, 9, s.inner.appendTo)
	}
	return append(b, s.extra...)
}

func (s *sample) unmarshal(b []byte) error { return s.parse(b, 3) }

func (s *sample) parse(b []byte, depth int) error {
	*s = sample{}
	r := Read(&stored, b)
	for r.Next() {
		switch r.Num {
		case 1:
			s.n = r.Uint64()
		case 2:
			s.yes = r.Bool()
		case 3:
			s.at = r.Fixed()
		case 4:
			s.raw = r.Bytes(1 << 10)
		case 5:
			s.here = r.AnyBytes(1 << 10)
		case 6:
			s.text = r.String(1 << 10)
		case 7:
			s.id = r.ID()
		case 8:
			s.list = Uints[uint32](&r, 100)
		case 9:
			if !r.Room(0, depth) {
				continue
			}
			s.inner = new(sample)
			r.Message(func(b []byte) error { return s.inner.parse(b, depth-1) })
		default:
			s.extra = r.Keep(s.extra)
		}
	}
	return r.Err()
}

func TestEncodingMatchesTheWireFormat(t *testing.T) {
	s := sample{n: 300, yes: true, at: 1, raw: []byte("r"), here: []byte{}, text: "t", id: [16]byte{15: 1}, list: []uint32{0, 300}, inner: &sample{}}
	want := "08ac02" + "1001" + "190100000000000000" + "220172" + "2a00" + "320174" + "3a1000000000000000000000000000000001" + "420300ac02" + "4a00"
	b := s.appendTo(nil)
	if got := hex.EncodeToString(b); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
	var again sample
	if err := again.unmarshal(b); err != nil || !reflect.DeepEqual(again, s) {
		t.Errorf("got %+v, %v, want %+v", again, err, s)
	}
	if b := new(sample).appendTo(nil); len(b) > 0 {
		t.Errorf("an empty message is encoded as %x, want no bytes", b)
	}
	for _, n := range []int{126, 127, 128, 129, 1 << 14, 1<<14 + 1} {
		// lengths around the varint size boundaries
		inner := bytes.Repeat([]byte{7}, n)
		b := AppendMessage([]byte("x"), 9, func(b []byte) []byte { return append(b, inner...) })
		if want := AppendAnyBytes([]byte("x"), 9, inner); !bytes.Equal(b, want) {
			t.Errorf("a message of %d bytes begins with %x, want %x", n, b[:6], want[:6])
		}
	}
}

func TestReaderReportsMalformedInput(t *testing.T) {
	for _, c := range []struct {
		name string
		b    []byte
		kind errs.Kind
	}{
		{"a mandatory field that is not known", AppendUint(nil, 999, 1), errs.Unsupported},
		{"more optional fields than the format allows", AppendBytes(nil, 1000, make([]byte, 20)), errs.Corrupt},
		{"a number where bytes belong", AppendUint(nil, 4, 1), errs.Corrupt},
		{"bytes where a number belongs", AppendBytes(nil, 1, []byte{1}), errs.Corrupt},
		{"a number out of range", AppendUint(nil, 2, 2), errs.Corrupt},
		{"an id that is too short", AppendBytes(nil, 7, []byte{1}), errs.Corrupt},
		{"an id that is too long", AppendBytes(nil, 7, make([]byte, 17)), errs.Corrupt},
		{"bytes beyond the limit", AppendBytes(nil, 4, make([]byte, 1<<10+1)), errs.Corrupt},
		{"a list beyond the limit", AppendUints(nil, 8, make([]uint32, 101)), errs.Corrupt},
		{"a list of larger numbers", AppendUints(nil, 8, []uint64{math.MaxUint32 + 1}), errs.Corrupt},
		{"a group", []byte{0x0b, 0x0c}, errs.Corrupt},
		{"a cut tag", []byte{0x80}, errs.Corrupt},
		{"a cut number", []byte{0x08, 0x80}, errs.Corrupt},
		{"cut bytes", []byte{0x22, 2, 1}, errs.Corrupt},
		{"something wrong within a message", AppendMessage(nil, 9, func(b []byte) []byte { return AppendUint(b, 999, 1) }), errs.Unsupported},
	} {
		if err := new(sample).unmarshal(append(AppendUint(nil, 1, 5), c.b...)); !errs.Is(err, c.kind) {
			t.Errorf("%s: %v, want kind %v", c.name, err, c.kind)
		}
	}
	extra := AppendUint(AppendFixed(nil, 1000, 7), 2000, 1)
	var s sample
	if err := s.unmarshal(extra); err != nil || !bytes.Equal(s.extra, extra) {
		t.Errorf("optional fields %x were kept as %x, %v", extra, s.extra, err)
	}
}

// FuzzReader checks that parsed messages round-trip and that iteration covers every byte.
func FuzzReader(f *testing.F) {
	s := sample{n: 300, yes: true, at: 1, raw: []byte("r"), here: []byte{}, text: "t", id: [16]byte{15: 1}, list: []uint32{0, 300}, inner: &sample{n: 1}}
	f.Add(s.appendTo(nil))
	f.Add(AppendUint(AppendFixed(nil, 1000, 7), 2000, 1))
	f.Fuzz(func(t *testing.T, b []byte) {
		var whole []byte
		r := Read(&stored, b)
		for r.Next() {
			whole = append(whole, r.Whole()...)
		}
		if r.Err() == nil && !bytes.Equal(whole, b) || !bytes.HasPrefix(b, whole) {
			t.Errorf("the fields of %x are %x", b, whole)
		}
		var s, again sample
		if s.unmarshal(b) != nil {
			return
		}
		if err := again.unmarshal(s.appendTo(nil)); err != nil || !reflect.DeepEqual(again, s) {
			t.Errorf("%+v was decoded as %+v, %v", s, again, err)
		}
	})
}
