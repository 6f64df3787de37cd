package live

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
)

// fakeCluster connects hubs through pipes. A name that starts with "g" is a gateway.
type fakeCluster struct {
	mu      sync.Mutex // guards the fields below
	members map[ID]*fakeMember
	revoked bool
}

type fakeMember struct {
	*Hub
	cluster *fakeCluster
	topic   Topic[string]
	// The fields below are guarded by cluster.mu.
	hung, rejects bool
	requests      []string // received from other processes
}

func idOf(name string) (id ID) {
	copy(id[:], name)
	return id
}

// start starts a process, or replaces the process of the same name.
func (c *fakeCluster) start(name string) *fakeMember {
	m := &fakeMember{cluster: c}
	m.Hub = NewHub(Config{Name: name, Gateway: name[0] == 'g', Cluster: m}, map[string]Source{"words": {
		Guard: func(r *Request) func(context.Context) error {
			return func(context.Context) error {
				c.mu.Lock()
				defer c.mu.Unlock()
				if string(r.Grant) != `"valid"` && (string(r.Grant) != `"forged"` || !m.Gateway) || c.revoked {
					return errs.E("test", errs.Denied, "denied")
				}
				return nil
			}
		},
		Run: func(ctx context.Context, _ json.RawMessage, out *Writer) error {
			return Forward(ctx, m.topic.Subscribe("", nil), out)
		},
	}})
	c.change(func() {
		if c.members == nil {
			c.members = map[ID]*fakeMember{}
		}
		c.members[idOf(name)] = m
	})
	return m
}

func (c *fakeCluster) change(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f()
}

func (m *fakeMember) Processes() (list []Process) {
	m.cluster.change(func() {
		for id, other := range m.cluster.members {
			if other.Name != m.Name {
				list = append(list, Process{ID: id, Name: other.Name, Online: other.Closed().Err() == nil, Gateway: other.Gateway})
			}
		}
	})
	return list
}

func (m *fakeMember) CountStreams(_ context.Context, of ID) (n int, _ error) {
	m.cluster.change(func() { n = m.cluster.members[of].Streams() })
	return n, nil
}

func (m *fakeMember) Dial(ctx context.Context, to ID, request []byte) (io.ReadCloser, error) {
	m.cluster.mu.Lock()
	defer m.cluster.mu.Unlock()
	other := m.cluster.members[to]
	other.requests = append(other.requests, string(request))
	if other.rejects {
		return nil, errs.E("test", errs.Unsupported, "unknown stream")
	}
	r, w := io.Pipe()
	context.AfterFunc(ctx, func() { w.CloseWithError(ctx.Err()) })
	if !other.hung {
		go func() { w.CloseWithError(other.Serve(ctx, request, !m.Gateway, w)) }()
	}
	return r, nil
}

func (m *fakeMember) publish(word string) { m.topic.Publish("", &word) }

func (m *fakeMember) open(t *testing.T) *Stream {
	t.Helper()
	s, err := m.Open(t.Context(), "owner", "words", nil, "valid")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	return s
}

// drain returns the sorted entries and Unreachable messages that arrive within a minute.
func drain(s *Stream) (got []string, dropped uint64) {
	for timeout := time.After(time.Minute); ; {
		select {
		case m := <-s.Messages():
			if dropped += m.Dropped; !m.Ready {
				got = append(got, m.Process+": "+strings.Trim(string(m.Entry), `"`)+m.Unreachable)
			}
		case <-timeout:
			slices.Sort(got)
			return got, dropped
		}
	}
}

func expect(t *testing.T, s *Stream, want ...string) {
	t.Helper()
	if got, _ := drain(s); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestStreamMergesAllProcesses(t *testing.T) {
	for entry := range 4 {
		synctest.Test(t, func(t *testing.T) {
			var c fakeCluster
			all := []*fakeMember{c.start("n1"), c.start("n2"), c.start("g1"), c.start("g2")}
			s := all[entry].open(t)
			for _, m := range all {
				m.publish("x")
			}
			expect(t, s, "g1: x", "g2: x", "n1: x", "n2: x")
			s.Close()
			synctest.Wait()
			for _, m := range all {
				if m.topic.Active("") || m.Streams() != 0 {
					t.Errorf("%s still has a subscriber after the stream of %s was closed", m.Name, all[entry].Name)
				}
				if received := strings.Join(m.requests, " "); m.Gateway && strings.Contains(received, "valid") {
					t.Errorf("gateway %s received the subscriber's credentials: %s", m.Name, received)
				}
			}
		})
	}
}

func TestStreamMissesNothingOfStartingAndStoppingProcesses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c fakeCluster
		c.start("n1")
		old := c.start("n2")
		s := c.start("g1").open(t)
		old.publish("last")
		old.Close()
		expect(t, s, "n2: last", "n2: the process has stopped")
		for _, name := range []string{"n2", "g2"} {
			m := c.start(name)
			m.AwaitSubscribers(t.Context())
			m.publish("first")
			expect(t, s, name+": first")
		}
	})
}

func TestStoppingRelayHandsOverWithoutLossOrDuplicates(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c fakeCluster
		relay, other := c.start("n1"), c.start("g2")
		s := c.start("g1").open(t)
		c.start("n2")
		expect(t, s)
		want := []string{"n1: the process has stopped"}
		for i := range 30 {
			want = append(want, fmt.Sprint("g2: ", i))
		}
		go func() {
			relay.Close()
			for i := range 30 {
				other.publish(fmt.Sprint(i))
				time.Sleep(HandoverTime / 10)
			}
		}()
		slices.Sort(want)
		expect(t, s, want...)
		if err := relay.Serve(t.Context(), []byte(`{"source":"words"}`), true, io.Discard); !errors.Is(err, ErrStopping) {
			t.Errorf("a closed hub responds with %v, want %v", err, ErrStopping)
		}
	})
}

func TestHungAndRejectingProcessesAreReportedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c fakeCluster
		hung := c.start("n2")
		hung.hung, c.start("n3").rejects = true, true
		s := c.start("n1").open(t)
		if !slices.ContainsFunc(s.Initial, func(m Message) bool { return m.Unreachable != "" && m.Process == "n3" }) {
			t.Errorf("the initial states do not show the rejecting process: %+v", s.Initial)
		}
		expect(t, s, "n2: the process did not respond", "n3: unknown stream")
		c.change(func() { hung.hung = false })
		expect(t, s)
		hung.publish("x")
		expect(t, s, "n2: x")
	})
}

func TestSlowSubscriberLosesEntriesWithoutBlockingPublishers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c fakeCluster
		other := c.start("n2")
		s := c.start("n1").open(t)
		const published = 4 * QueueSize
		for range published {
			other.publish("x")
		}
		if got, dropped := drain(s); dropped == 0 || len(got)+int(dropped) != published {
			t.Errorf("%d entries arrived and %d were reported as dropped, want %d together", len(got), dropped, published)
		}
	})
}

func TestNodesAuthorizeTheSubscribersOfGateways(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c fakeCluster
		c.start("n1")
		gateway, other := c.start("g1"), c.start("g2")
		// The gateway itself accepts this grant, but nodes do not.
		if _, err := gateway.Open(t.Context(), "owner", "words", nil, "forged"); !errs.Is(err, errs.Denied) {
			t.Errorf("a stream with a forged grant: %v, want a denial", err)
		}
		if len(other.requests) > 0 {
			t.Errorf("the node relayed an unauthorized request: %q", other.requests)
		}
		s := gateway.open(t)
		expect(t, s)
		c.change(func() { c.revoked = true })
		if drain(s); !errs.Is(s.Err(), errs.Denied) {
			t.Errorf("after the revocation, the stream's error is %v, want a denial", s.Err())
		}
	})
}

func TestStreamsAreLimitedPerOwnerAndInTotal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := new(fakeCluster).start("n1")
		m.OperatorAccount = "root"
		fill := func(owner string) (n int) {
			for ; ; n++ {
				s, err := m.Open(t.Context(), owner, "words", nil, "valid")
				if err != nil {
					return n
				}
				t.Cleanup(s.Close)
			}
		}
		got := []int{fill("a"), fill("b"), fill("c"), fill("d"), fill("e"), fill(Operator), fill("root")}
		if want := []int{64, 64, 64, 8, 7, 64, 64}; !slices.Equal(got, want) {
			t.Errorf("the owners opened %v streams, want %v", got, want)
		}
	})
}

func TestUnusedTopicDoesNotAllocate(t *testing.T) {
	var topic Topic[int]
	defer topic.Subscribe("other", nil).Close()
	entry := new(int)
	if n := testing.AllocsPerRun(10, func() { topic.Publish("key", entry) }); n != 0 || topic.Active("key") {
		t.Errorf("publishing without subscribers makes %v allocations; active: %v", n, topic.Active("key"))
	}
}

func TestStalledClientDoesNotDelayShutdown(t *testing.T) {
	m := new(fakeCluster).start("n1")
	var stop context.CancelFunc
	m.Stopping, stop = context.WithCancel(t.Context())
	defer stop()
	writing, ended := make(chan struct{}), make(chan error, 1)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s, err := m.Open(r.Context(), "owner", "words", nil, "valid")
		if err == nil {
			s.Respond(w, Format{Interval: time.Hour, End: func(error) any { return "end" }, Line: func(Message) (any, error) {
				close(writing)
				return strings.Repeat("x", 16<<20), nil // more than the socket buffers hold
			}})
			err = s.Err()
		}
		ended <- err
	}))
	defer server.Close()
	conn, err := net.Dial("tcp", server.Listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if _, err := io.WriteString(conn, "GET / HTTP/1.1\r\nHost: test\r\n\r\n"); err != nil {
		t.Fatal(err)
	}
	if status, err := bufio.NewReader(conn).ReadString('\n'); err != nil || !strings.Contains(status, "200") {
		t.Fatalf("the response starts with %q, %v", status, err)
	}
	<-writing
	stop()
	select {
	case err := <-ended:
		if !errors.Is(err, ErrStopping) {
			t.Errorf("the stream ended with %v, want %v", err, ErrStopping)
		}
	case <-time.After(writeTimeout - time.Second):
		t.Error("the response is still blocked")
	}
}
