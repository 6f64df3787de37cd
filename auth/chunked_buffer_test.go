package auth

import (
	"bytes"
	"io"
	"testing"
)

// fixedBudget grants or denies every buffer, and records the requested bytes.
type fixedBudget struct {
	grants    bool
	requested int64
}

func (b *fixedBudget) ReserveBuffer(n int64) bool {
	b.requested += n
	return b.grants
}

// countedReads counts the calls of Read.
type countedReads struct {
	io.Reader
	calls int
}

func (r *countedReads) Read(p []byte) (int, error) {
	r.calls++
	return r.Reader.Read(p)
}

func TestLargeSignedBodiesUseAWideBufferIfTheBudgetAllows(t *testing.T) {
	for name, c := range map[string]struct {
		size           int
		signed, grants bool
		requested      int64
	}{
		"granted":  {minWideBody, true, true, wideChunkBuffer},
		"denied":   {minWideBody, true, false, wideChunkBuffer},
		"small":    {minWideBody - 1, true, true, 0},
		"unsigned": {minWideBody, false, true, 0},
	} {
		chain := func() *chunkSignature {
			if !c.signed {
				return nil
			}
			return exampleChain(emptySHA256)
		}
		data := bytes.Repeat([]byte("abcdefg"), c.size/7+1)[:c.size]
		wire := encodeChunks(data, 64<<10, chain())
		budget := &fixedBudget{grants: c.grants}
		source := &countedReads{Reader: bytes.NewReader(wire)}
		body := newChunkedBody(io.NopCloser(source), int64(c.size), chain(), false, nil)
		(&Request{chunks: body}).SetBufferBudget(budget)
		if budget.requested != 0 {
			t.Errorf("%s: a buffer was reserved before the first read", name)
		}

		got, err := io.ReadAll(body)
		if err != nil || !bytes.Equal(got, data) || budget.requested != c.requested {
			t.Errorf("%s: read %d bytes (%v) and reserved %d, want %d and %d", name, len(got), err, budget.requested, c.size, c.requested)
		}
		if isWide := source.calls < 8; isWide != (c.grants && c.requested > 0) {
			t.Errorf("%s: the source was read %d times", name, source.calls)
		}
		if n, err := body.Read(got); n != 0 || err != io.EOF {
			t.Errorf("%s: a read after the end returned %d, %v", name, n, err)
		}

		if c.signed {
			wire[len(wire)/2] ^= 1
			body = newChunkedBody(io.NopCloser(bytes.NewReader(wire)), int64(c.size), chain(), false, nil)
			body.budget = budget
			if _, err := io.ReadAll(body); err == nil {
				t.Errorf("%s: a changed body was accepted", name)
			}
		}
	}
}
