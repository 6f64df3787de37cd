package bandwidth

import (
	"bytes"
	"io"
	"testing"
	"testing/synctest"
	"time"
)

func TestReaderKeepsTheLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = burst + 1<<20
		for limit, want := range map[float64]time.Duration{0: 0, 1 << 10: 1024 * time.Second, 1 << 20: time.Second} {
			started := time.Now()
			data, err := io.ReadAll(Reader(t.Context(), bytes.NewReader(make([]byte, size)), New(limit).Wait))
			if took := time.Since(started).Round(time.Millisecond); err != nil || len(data) != size || took != want {
				t.Errorf("limit %v: read %d bytes in %v with the error %v, want %d in %v", limit, len(data), took, err, size, want)
			}
		}
	})
}
