package crypt

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/iotest"

	"github.com/tink-crypto/tink-go/v2/streamingaead/subtle"

	"github.com/ostraka/ostraka/internal/errs"
)

// testSegments contains the smallest valid segment size, a size that holds exactly 100 bytes of
// plaintext, and a size that is larger than most test objects.
var testSegments = []int{HeaderSize + tagSize + 1, 100 + tagSize, 1000}

// sizesOf returns plaintext sizes near the first few segment boundaries.
func sizesOf(segment int) (sizes []int) {
	for i := range 5 {
		for d := -1; d <= 1; d++ {
			sizes = append(sizes, i*(segment-tagSize)-HeaderSize+d)
		}
	}
	return slices.DeleteFunc(append(sizes, 0, 1, 2), func(n int) bool { return n < 0 })
}

func text(rng *rand.Rand, size int) []byte {
	b := make([]byte, size)
	for i := range b {
		b[i] = byte(rng.Uint32())
	}
	return b
}

// encrypted holds a plaintext, its ciphertext, and the encryption parameters.
type encrypted struct {
	key     Key
	context Context
	segment int
	plain   []byte
	stored  []byte
}

func encrypt(t testing.TB, key Key, c Context, segment int, plain []byte) *encrypted {
	t.Helper()
	e, err := NewEncrypter(key, c, segment)
	if err != nil {
		t.Fatal(err)
	}
	stored, err := io.ReadAll(e.Reader(bytes.NewReader(plain), int64(len(plain))))
	if err != nil || int64(len(stored)) != e.StoredSize(int64(len(plain))) || !bytes.Equal(stored[:HeaderSize], e.Header()) {
		t.Fatalf("%d bytes in segments of %d are stored as %d, want %d: %v", len(plain), segment, len(stored), e.StoredSize(int64(len(plain))), err)
	}
	return &encrypted{key, c, segment, plain, stored}
}

// read decrypts n bytes at offset off from stored, which may be a modified copy of x.stored.
func (x *encrypted) read(stored []byte, off, n int64, piece func() int) ([]byte, error) {
	d, err := NewDecrypter(x.key, x.context, x.segment, x.stored[:HeaderSize], int64(len(x.plain)))
	if err != nil {
		return nil, err
	}
	var out bytes.Buffer
	from, length := d.Span(off, n)
	w := d.Writer(&out, off, n)
	for p := stored[min(from, int64(len(stored))):min(from+length, int64(len(stored)))]; len(p) > 0 && err == nil; {
		k := min(piece(), len(p))
		_, err = w.Write(p[:k])
		p = p[k:]
	}
	// Close flushes the plaintext that was verified before any error.
	err = errors.Join(err, w.Close())
	return out.Bytes(), err
}

func whole() int { return 1 << 30 }

func TestAnyRangeTouchesItsSegmentsOnly(t *testing.T) {
	for seed := range uint64(20) {
		rng := rand.New(rand.NewPCG(seed, 1))
		for _, segment := range testSegments {
			for _, size := range sizesOf(segment) {
				x := encrypt(t, NewKey(), Context{"key": fmt.Sprint(seed)}, segment, text(rng, size))
				if n, err := PlainSize(int64(len(x.stored)), segment); n != int64(size) || err != nil {
					t.Fatalf("seed %d: %d stored bytes are %d, want %d: %v", seed, len(x.stored), n, size, err)
				}
				off := rng.IntN(size + 1)
				n := rng.IntN(size - off + 1)
				// Compute the ciphertext offset of each plaintext byte by walking through the
				// stored bytes.
				var at []int
				for i := HeaderSize; i < len(x.stored); i++ {
					if end := min((i/segment+1)*segment, len(x.stored)); i < end-tagSize {
						at = append(at, i)
					}
				}
				// Segments outside the range are left as zeros.
				stored := make([]byte, len(x.stored))
				if n > 0 {
					from, to := at[off]/segment*segment, min((at[off+n-1]/segment+1)*segment, len(stored))
					copy(stored[from:to], x.stored[from:to])
				} else {
					copy(stored, x.stored)
				}
				given := slices.Clone(stored)
				got, err := x.read(stored, int64(off), int64(n), func() int { return 1 + rng.IntN(2*segment) })
				if err != nil || !bytes.Equal(got, x.plain[off:off+n]) {
					t.Fatalf("seed %d: %d bytes from %d on of %d, in segments of %d: got %d, %v", seed, n, off, size, segment, len(got), err)
				}
				if !bytes.Equal(stored, given) {
					t.Fatalf("seed %d: the writer modified its input", seed)
				}
			}
		}
	}
}

func TestAnEncrypterKeepsItsContext(t *testing.T) {
	key, c := NewKey(), Context{"key": "a"}
	e := must(NewEncrypter(key, c, SegmentSize))
	c["key"] = "b" // The caller reuses the map for its next object.
	stored := must(io.ReadAll(e.Reader(bytes.NewReader([]byte("text")), 4)))
	x := encrypted{key, Context{"key": "a"}, SegmentSize, []byte("text"), stored}
	if got, err := x.read(stored, 0, 4, whole); err != nil || string(got) != "text" {
		t.Errorf("%q, %v", got, err)
	}
}

func TestTinkReadsWhatIsWrittenAndTheReverse(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	c := Context{"bucket": "b", "key": "a/b"}
	for _, segment := range append(testSegments, SegmentSize) {
		for _, size := range sizesOf(segment) {
			key := NewKey()
			tink, err := subtle.NewAESGCMHKDF(key.Bytes(), "SHA256", KeySize, segment, 0)
			if err != nil {
				t.Fatal(err)
			}
			x := encrypt(t, key, c, segment, text(rng, size))
			r, err := tink.NewDecryptingReader(bytes.NewReader(x.stored), []byte(c.encode()))
			if err != nil {
				t.Fatal(err)
			}
			if got, err := io.ReadAll(r); err != nil || !bytes.Equal(got, x.plain) {
				t.Errorf("Tink reads %d bytes of %d in segments of %d: %v", len(got), size, segment, err)
			}
			var stored bytes.Buffer
			w, err := tink.NewEncryptingWriter(&stored, []byte(c.encode()))
			if err != nil {
				t.Fatal(err)
			}
			_, err = w.Write(x.plain)
			if err := errors.Join(err, w.Close()); err != nil {
				t.Fatal(err)
			}
			x.stored = stored.Bytes()
			if got, err := x.read(x.stored, 0, int64(size), whole); err != nil || !bytes.Equal(got, x.plain) {
				t.Errorf("%d bytes of %d that Tink wrote in segments of %d: %v", len(got), size, segment, err)
			}
		}
	}
}

func TestCorruptSegmentIsNeverReturned(t *testing.T) {
	const segment = 100
	rng := rand.New(rand.NewPCG(3, 3))
	key, c := NewKey(), Context{"key": "k"}
	x := encrypt(t, key, c, segment, text(rng, 3*(segment-tagSize)))
	other := encrypt(t, key, c, segment, x.plain)
	check := func(what string, stored []byte, intact int) {
		t.Helper()
		good := max(intact*(segment-tagSize)-HeaderSize, 0)
		got, err := x.read(stored, 0, int64(len(x.plain)), whole)
		if !errs.Is(err, errs.Corrupt) && !errs.Is(err, errs.Incomplete) {
			t.Errorf("%s: %v", what, err)
		}
		if !bytes.Equal(got, x.plain[:good]) {
			t.Errorf("%s: %d bytes are returned, want the %d before the damage", what, len(got), good)
		}
	}
	for i := range x.stored {
		b := slices.Clone(x.stored)
		b[i] ^= 1 << rng.IntN(8)
		check(fmt.Sprintf("byte %d", i), b, i/segment)
		check(fmt.Sprintf("%d bytes", i), x.stored[:i], i/segment)
	}
	b := slices.Clone(x.stored)
	copy(b[segment:], x.stored[2*segment:3*segment])
	copy(b[2*segment:], x.stored[segment:2*segment])
	check("swapped segments", b, 1)
	b = slices.Clone(x.stored)
	copy(b[segment:], other.stored[segment:2*segment])
	check("a segment of another body with the same key", b, 1)
	check("another body with the same key", other.stored, 0)

	// The ciphertext is truncated at a segment boundary, and the size is adjusted to match.
	// Decryption must fail, because the last remaining segment is not marked as final.
	short := *x
	short.plain = x.plain[:2*(segment-tagSize)-HeaderSize]
	if got, err := short.read(x.stored[:2*segment], 0, int64(len(short.plain)), whole); err == nil || len(got) > segment-tagSize-HeaderSize {
		t.Errorf("a body truncated between segments returned %d bytes, %v; want an error", len(got), err)
	}
	for what, y := range map[string]encrypted{
		"another key":     {NewKey(), c, segment, x.plain, x.stored},
		"another context": {key, Context{"key": "K"}, segment, x.plain, x.stored},
		"another segment": {key, c, segment + 1, x.plain, x.stored},
	} {
		if got, err := y.read(x.stored, 0, int64(len(x.plain)), whole); err == nil || len(got) > 0 {
			t.Errorf("%s: %d bytes, %v", what, len(got), err)
		}
	}
}

func TestABodyThatFailsOrEndsEarly(t *testing.T) {
	const segment = 100
	e, err := NewEncrypter(NewKey(), nil, segment)
	if err != nil {
		t.Fatal(err)
	}
	broken := errors.New("broken")
	plain := make([]byte, 4*segment)
	for _, have := range []int{0, 1, segment - tagSize - HeaderSize, 3 * segment} {
		for _, c := range []struct {
			body io.Reader
			want error
		}{
			{bytes.NewReader(plain[:have]), io.ErrUnexpectedEOF},
			{io.MultiReader(bytes.NewReader(plain[:have]), iotest.ErrReader(broken)), broken},
		} {
			got, err := io.ReadAll(e.Reader(c.body, int64(len(plain))))
			if !errors.Is(err, c.want) || int64(len(got)) >= e.StoredSize(int64(len(plain))) {
				t.Errorf("%d bytes: %d are stored, %v, want %v", have, len(got), err, c.want)
			}
		}
	}
	// The encrypter must read only the given number of bytes from its source, even with short reads
	// and one-byte buffers.
	body := bytes.NewReader(plain)
	n, err := io.Copy(io.Discard, iotest.OneByteReader(e.Reader(iotest.HalfReader(body), 250)))
	if n != e.StoredSize(250) || err != nil || body.Len() != len(plain)-250 {
		t.Errorf("wrote %d bytes, %v, and left %d of the input; want exactly 250 bytes to be consumed", n, err, body.Len())
	}
}

func TestEveryStreamHasItsOwnKey(t *testing.T) {
	e, err := NewEncrypter(NewKey(), nil, SegmentSize)
	if err != nil {
		t.Fatal(err)
	}
	seen := map[string]bool{}
	for range 100 {
		b, err := io.ReadAll(e.Reader(bytes.NewReader(make([]byte, 32)), 32))
		if err != nil {
			t.Fatal(err)
		}
		seen[string(b[:HeaderSize])], seen[string(b[HeaderSize:])] = true, true
	}
	if len(seen) != 200 {
		t.Errorf("100 equal bodies from one Encrypter have %d distinct headers and ciphertexts, want 200", len(seen))
	}
}

func TestInvalidParametersAreRejected(t *testing.T) {
	key, head := NewKey(), newHeader()
	for _, segment := range []int{-1, 0, HeaderSize + tagSize, maxSegmentSize + 1} {
		_, err := NewEncrypter(key, nil, segment)
		_, err2 := NewDecrypter(key, nil, segment, head[:], 1)
		_, err3 := PlainSize(1000, segment)
		if !errs.Is(err, errs.Invalid) || !errs.Is(err2, errs.Invalid) || !errs.Is(err3, errs.Invalid) {
			t.Errorf("segments of %d bytes returned %v, %v, %v; want Invalid", segment, err, err2, err3)
		}
	}
	if _, err := NewEncrypter(Key{}, nil, SegmentSize); !errs.Is(err, errs.Invalid) {
		t.Errorf("an empty key returned %v, want Invalid", err)
	}
	if _, err := NewDecrypter(Key{}, nil, SegmentSize, head[:], 1); !errs.Is(err, errs.Invalid) {
		t.Errorf("no key: %v", err)
	}
	for _, size := range []int64{-1, 1 << 62} {
		e, _ := NewEncrypter(key, nil, SegmentSize)
		if _, err := e.Reader(bytes.NewReader(nil), size).Read(make([]byte, 100)); !errs.Is(err, errs.Invalid) {
			t.Errorf("a body of %d bytes returned %v, want Invalid", size, err)
		}
		if _, err := NewDecrypter(key, nil, SegmentSize, head[:], size); !errs.Is(err, errs.Corrupt) {
			t.Errorf("a body of %d bytes: %v", size, err)
		}
	}
	d, err := NewDecrypter(key, nil, SegmentSize, head[:], 10)
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range [][2]int64{{-1, 1}, {0, -1}, {0, 11}, {10, 1}, {11, 0}} {
		if _, err := d.Writer(io.Discard, r[0], r[1]).Write([]byte{1}); !errs.Is(err, errs.Invalid) {
			t.Errorf("a range of %d bytes at offset %d of 10 returned %v, want Invalid", r[1], r[0], err)
		}
	}
	// PlainSize must reject exactly the sizes that StoredSize never returns.
	for _, segment := range testSegments {
		possible := map[int64]bool{}
		for size := range int64(5000) {
			possible[StoredSize(size, segment)] = true
		}
		for stored := range int64(5000) {
			if _, err := PlainSize(stored, segment); (err == nil) != possible[stored] {
				t.Fatalf("%d stored bytes in segments of %d: %v", stored, segment, err)
			}
		}
	}
}

func TestSegmentsDoNotAllocate(t *testing.T) {
	const segment = 4096
	key := NewKey()
	count := func(segments int) (write, read float64) {
		x := encrypt(t, key, nil, segment, make([]byte, segments*segment))
		body, buf := bytes.NewReader(x.plain), make([]byte, len(x.stored))
		e, _ := NewEncrypter(key, nil, segment)
		write = testing.AllocsPerRun(10, func() {
			body.Reset(x.plain)
			if _, err := io.ReadFull(e.Reader(body, int64(len(x.plain))), buf); err != nil {
				t.Fatal(err)
			}
		})
		d, _ := NewDecrypter(key, nil, segment, x.stored[:HeaderSize], int64(len(x.plain)))
		lent := make([]byte, together)
		d.Buffers = func(size int) ([]byte, func()) { return lent[:size], func() {} }
		read = testing.AllocsPerRun(10, func() {
			w := d.Writer(io.Discard, 0, int64(len(x.plain)))
			for p := range slices.Chunk(x.stored, 3000) {
				if _, err := w.Write(p); err != nil {
					t.Fatal(err)
				}
			}
			if err := w.Close(); err != nil {
				t.Fatal(err)
			}
		})
		return write, read
	}
	w1, r1 := count(1)
	w100, r100 := count(100)
	if w100 > w1 || r100 > r1 {
		t.Errorf("a body of 100 segments is written with %v allocations and read with %v; one of a single segment with %v and %v", w100, r100, w1, r1)
	}
	if r1 > 1 {
		t.Errorf("a range is read with %v allocations, want one", r1)
	}
}

// golden returns a fixed, previously stored ciphertext, so that all fuzzing processes use the same
// data.
func golden(t testing.TB) *encrypted {
	return &encrypted{keyFrom(1), Context{"bucket": "b", "key": "k"}, 64, []byte("twenty bytes of text"), unhex(t, goldenBody)}
}

func TestStoredCiphertextStaysReadable(t *testing.T) {
	x := golden(t)
	if got, err := x.read(x.stored, 0, int64(len(x.plain)), whole); err != nil || !bytes.Equal(got, x.plain) {
		t.Errorf("%q, %v\n%x", got, err, encrypt(t, x.key, x.context, x.segment, x.plain).stored)
	}
}

func FuzzDecrypter(f *testing.F) {
	x := golden(f)
	size := int64(len(x.plain))
	f.Add(x.stored, int64(0), size, 7)
	f.Add(x.stored, int64(10), int64(5), 100)
	f.Add(x.stored[:70], int64(3), size-3, 64)
	f.Fuzz(func(t *testing.T, stored []byte, off, n int64, piece int) {
		if off < 0 || n < 0 || off > size-n || piece <= 0 {
			return
		}
		got, err := x.read(stored, off, n, func() int { return piece })
		if err == nil && int64(len(got)) != n || !bytes.HasPrefix(x.plain[off:off+n], got) {
			t.Errorf("%d bytes, %v", len(got), err)
		}
		if size, err := PlainSize(int64(len(stored)), 64); err == nil && StoredSize(size, 64) != int64(len(stored)) {
			t.Errorf("%d stored bytes have the plain size %d, whose stored size is %d", len(stored), size, StoredSize(size, 64))
		}
	})
}

func TestAKeyIsRecognizedByItsProof(t *testing.T) {
	key, other := NewKey(), NewKey()
	proof := key.Proof()
	if !key.Fits(proof) || other.Fits(proof) || (Key{}).Fits(proof) || key.Fits(nil) || key.Fits(proof[:proofSalt+1]) {
		t.Error("a proof must match its own key and no other")
	}
	if bytes.Equal(proof, key.Proof()) {
		t.Error("two proofs of a key are identical, want different salts")
	}
}
