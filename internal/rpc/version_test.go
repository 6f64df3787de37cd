package rpc

import (
	"encoding/hex"
	"fmt"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
)

// sample is a named frame or handshake message.
type sample struct {
	name string
	b    []byte
}

// samplesOf returns the messages that both sides write in a protocol version.
func samplesOf(version uint32) []sample {
	framed := func(t frameType, id uint32, head, payload []byte) []byte {
		return append(append(appendFrame(nil, t, id, len(head), len(payload)), head...), payload...)
	}
	greeting := hello{oldest: 1, newest: version, cluster: cluster, node: nodeA.Node}
	forBulk, refusal := greeting, greeting
	forBulk.bulk = true
	refusal.refusal = errs.E("rpc.hello", errs.Denied, "the peer belongs to another cluster")
	request := (&request{method: 4, timeout: 1500 * time.Millisecond, meta: Meta{Trace: [16]byte{1, 2}, Priority: Background, Account: "a"}}).appendTo(nil)
	failure := errs.E("disk.Read", errs.Stale, "an epoch that is over")
	list := []sample{
		{"greeting", greeting.appendTo(nil)},
		{"greeting for bulk", forBulk.appendTo(nil)},
		{"refusal", refusal.appendTo(nil)},
		{"call", framed(frameCall, 1, request, []byte("payload"))},
		{"open", framed(frameOpen, 2, request, []byte("first"))},
		{"cancel", framed(frameCancel, 2, nil, nil)},
		{"reply", framed(frameReply, 1, appendReply(nil, nil, nodeReport{}), []byte("answer"))},
		{"error", framed(frameReply, 1, appendReply(nil, failure, nodeReport{}), nil)},
		{"end", framed(frameEnd, 2, appendReply(nil, nil, nodeReport{}), nil)},
		{"end with error", framed(frameEnd, 2, appendReply(nil, failure, nodeReport{}), nil)},
		{"data", framed(frameData, 2, nil, []byte("data"))},
		{"window", framed(frameWindow, 2, nil, []byte{0, 0, 4, 0})},
		{"eos", framed(frameEOS, 2, nil, nil)},
		{"ping", framed(framePing, 0, nil, nil)},
		{"pong", framed(framePong, 0, nil, nil)},
		{"goaway", framed(frameGoAway, 0, nil, []byte{9, 0, 0, 0})},
	}
	return append(list, sample{"reply with load", framed(frameReply, 1, appendReply(nil, nil, nodeReport{load: 300}), []byte("answer"))},
		sample{"error with load", framed(frameReply, 1, appendReply(nil, failure, nodeReport{load: 1}), nil)},
		sample{"end with load", framed(frameEnd, 2, appendReply(nil, nil, nodeReport{load: 1}), nil)})
}

func TestFrameEncodingsAreStable(t *testing.T) {
	for version := OldestVersion; version <= NewestVersion; version++ {
		name := fmt.Sprintf("testdata/frames-v%d.txt", version)
		raw, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		golden := map[string]string{}
		for line := range strings.Lines(string(raw)) {
			if name, value, ok := strings.Cut(strings.TrimSpace(line), ": "); ok {
				golden[name] = value
			}
		}
		list := samplesOf(version)
		for _, s := range list {
			if got := hex.EncodeToString(s.b); got != golden[s.name] {
				t.Errorf("version %d, %s: encoded as\n%s\nwant\n%s", version, s.name, got, golden[s.name])
			}
		}
		if len(golden) != len(list) {
			t.Errorf("%s has %d frames, want %d", name, len(golden), len(list))
		}
	}
}

func TestHandshakeRejectsOldReleases(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, nil)
		old := newClient(t, w.pipe, func(c *ClientConfig) {
			c.Self.Oldest = 1
			c.Self.Newest = OldestVersion - 1
		})
		if _, err := old.Call(bg, mEcho, nil); !NotSent(err) || !strings.Contains(errs.Public(err), "a release before 0.8.0") {
			t.Errorf("got %v, want a rejection that names the release", err)
		}
	})
}

func TestDifferentVersionsInteroperate(t *testing.T) {
	previous := [2]uint32{1, 10}
	current := [2]uint32{10, 11}
	next := [2]uint32{11, 12}
	for _, c := range []struct {
		client, server [2]uint32
		agreed         uint32 // 0 if the connection is rejected
	}{
		{previous, current, 10}, {current, previous, 10}, {current, current, 11}, {current, next, 11},
		{previous, next, 0}, {next, previous, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, func(s *ServerConfig) {
				s.Self.Oldest, s.Self.Newest = c.server[0], c.server[1]
				s.Load = func() int { return 7 }
			})
			cl := newClient(t, w.pipe, func(s *ClientConfig) { s.Self.Oldest, s.Self.Newest = c.client[0], c.client[1] })
			got, err := cl.Call(bg, mEcho, []byte("abc"))
			if c.agreed == 0 {
				if !errs.Is(err, errs.Unavailable) || !NotSent(err) || !strings.Contains(errs.Public(err), "no common protocol version") {
					t.Errorf("%v: got %v, want an error about no common version", c, err)
				}
				return
			}
			if err != nil || string(got) != "abc" {
				t.Fatalf("%v: %q, %v", c, got, err)
			}
			if _, err := cl.Call(bg, mFail, []byte{byte(errs.Full)}); !errs.Is(err, errs.Full) {
				t.Errorf("%v: %v, want the error of the other end", c, err)
			}
			s, err := cl.Stream(bg, mSum, []byte("sum "))
			if err != nil {
				t.Fatal(err)
			}
			defer s.Close()
			if err := s.Send(bg, make([]byte, 600_000)); err != nil {
				t.Fatal(err)
			}
			_ = s.CloseSend() // cannot fail
			if p, err := s.Recv(bg); err != nil || string(p) != "sum 600000" {
				t.Errorf("%v: %q, %v", c, p, err)
			}
			const want = 7
			if n := cl.Load(); n != want {
				t.Errorf("%v: the load of the node is %d, want %d", c, n, want)
			}
			time.Sleep(loadTTL + time.Nanosecond)
			if n := cl.Load(); n != 0 {
				t.Errorf("%v: the load is %d, want 0, because the report has expired", c, n)
			}
		})
	}
}
