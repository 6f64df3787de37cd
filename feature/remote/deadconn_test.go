package remote

import (
	"bytes"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/outbound/outboundtest"
)

const transferData = "0123456789"

// trickle yields transferData byte by byte, and calls before with the offset of each byte.
type trickle struct {
	offset int
	before func(offset int)
}

func (r *trickle) Read(p []byte) (int, error) {
	if r.offset == len(transferData) {
		return 0, io.EOF
	}
	r.before(r.offset)
	p[0] = transferData[r.offset]
	r.offset++
	return 1, nil
}

func upload(t *testing.T, b *Bucket, data io.Reader) error {
	_, err := b.Do(t.Context(), Request{Method: http.MethodPut, Key: "key", Data: data, Size: int64(len(transferData))})
	return err
}

func discardBody(_ http.ResponseWriter, r *http.Request) { _, _ = io.Copy(io.Discard, r.Body) }

// serveTrickle responds with transferData, or with the rest of it to a request for a range.
func serveTrickle(before func(offset int)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Etag", `"etag"`)
		switch {
		case r.URL.Path == "/":
		case r.Header.Get("Range") != "":
			http.ServeContent(w, r, "", time.Time{}, strings.NewReader(transferData))
		default:
			w.Header().Set("Content-Length", "10")
			for i := range len(transferData) {
				before(i)
				_, _ = io.WriteString(w, transferData[i:i+1])
				_ = http.NewResponseController(w).Flush()
			}
		}
	}
}

// wantDownload reads the object, and calls between after each byte.
func wantDownload(t *testing.T, b *Bucket, between func()) {
	t.Helper()
	o, err := b.Open(t.Context(), &Version{Key: "key", ID: "null", ETag: "etag", Size: int64(len(transferData))})
	if err != nil {
		t.Fatal(err)
	}
	defer o.Close()
	var got bytes.Buffer
	for range len(transferData) {
		if _, err := io.CopyN(&got, o, 1); err != nil {
			t.Fatal(err)
		}
		between()
	}
	if got.String() != transferData {
		t.Errorf("got %q, want %q", &got, transferData)
	}
}

func TestConnectionThatDiesDuringATransferIsReplacedWithinAMinute(t *testing.T) {
	run := func(name string, transfer func(t *testing.T, s *outboundtest.Server, dropHalfway func(int))) {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := outboundtest.NewServer(t)
				start := time.Now()
				transfer(t, s, func(offset int) {
					if offset == len(transferData)/2 {
						s.DropConnections()
					}
				})
				if took := time.Since(start); took < suspectAfter || took > time.Minute {
					t.Errorf("the transfer took %v", took)
				}
			})
		})
	}
	run("upload", func(t *testing.T, s *outboundtest.Server, dropHalfway func(int)) {
		b := bucketAt(t, s, discardBody)
		err := upload(t, b, &trickle{before: dropHalfway})
		if !errs.Is(err, errs.Unavailable) || !strings.Contains(err.Error(), "no progress") {
			t.Errorf("the first attempt returned %v", err)
		}
		if err := upload(t, b, strings.NewReader(transferData)); err != nil {
			t.Error(err)
		}
	})
	run("download", func(t *testing.T, s *outboundtest.Server, dropHalfway func(int)) {
		wantDownload(t, bucketAt(t, s, serveTrickle(dropHalfway)), func() {})
	})
}

func TestSlowTransferKeepsItsConnection(t *testing.T) {
	const remotePause, localPause = suspectAfter - time.Second, stallTimeout - time.Second
	run := func(name string, h http.HandlerFunc, transfer func(*testing.T, *Bucket)) {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var requests atomic.Int64
				transfer(t, bucketAt(t, outboundtest.NewServer(t), func(w http.ResponseWriter, r *http.Request) {
					requests.Add(1)
					h(w, r)
				}))
				if n := requests.Load(); n != 1 {
					t.Errorf("the transfer needed %d requests", n)
				}
			})
		})
	}
	run("slow source of an upload", discardBody, func(t *testing.T, b *Bucket) {
		if err := upload(t, b, &trickle{before: func(int) { time.Sleep(localPause) }}); err != nil {
			t.Error(err)
		}
	})
	run("slow remote", serveTrickle(func(int) { time.Sleep(remotePause) }), func(t *testing.T, b *Bucket) {
		wantDownload(t, b, func() {})
	})
	run("slow reader of a download", serveTrickle(func(int) { time.Sleep(time.Second) }), func(t *testing.T, b *Bucket) {
		wantDownload(t, b, func() { time.Sleep(localPause) })
	})
}
