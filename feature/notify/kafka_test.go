package notify

import (
	"context"
	"errors"
	"fmt"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/ostraka/ostraka/upkeep/notify"
)

// A topic's size limit applies to a whole batch. It must fail only a message that exceeds it alone.
func TestKafkaRejectsOnlyTheOversizedMessage(t *testing.T) {
	t.Parallel()
	const limit, oversized = 4000, 11
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "events"),
		kfake.BrokerConfigs(map[string]string{"message.max.bytes": fmt.Sprint(limit)}))
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	s, err := newSender(Settings{URL: "kafka://" + cluster.ListenAddrs()[0] + "/events", Format: formatAWS})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	batch := make([]notify.Message, 32)
	for i := range batch {
		batch[i] = notify.Message{Key: fmt.Sprint("bucket/", i), Body: make([]byte, limit/4)}
	}
	batch[oversized].Body = make([]byte, limit+1)
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	for timedOut := true; timedOut; { // A delivery can time out on an overloaded machine.
		timedOut = false
		for i, err := range s.(notify.Broker).SendBatch(ctx, batch) {
			switch refused := errors.Is(err, notify.ErrRefused); {
			case err != nil && !refused && ctx.Err() == nil:
				timedOut = true
			case refused != (i == oversized), err != nil && !refused:
				t.Fatalf("message %d: got %v, want only message %d to be rejected", i, err, oversized)
			}
		}
	}
}

func TestKafkaSkipsASeedBrokerThatHangs(t *testing.T) {
	t.Parallel()
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "events"))
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	hung, err := net.Listen("tcp", "127.0.0.1:0") // The kernel accepts connections, and nothing reads them.
	if err != nil {
		t.Fatal(err)
	}
	defer hung.Close()
	s, err := newSender(Settings{URL: "kafka://" + hung.Addr().String() + "," + cluster.ListenAddrs()[0] + "/events", Format: formatAWS})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	for range 6 { // A delivery can time out on an overloaded machine.
		if err = s.Send(t.Context(), []byte("event")); err == nil {
			return
		}
	}
	t.Error(err)
}

// namedSession is a session that records whether it was closed.
type namedSession struct {
	session
	host   string
	closed bool
}

func (s *namedSession) close() { s.closed = true }

func TestConnectFirst(t *testing.T) {
	for _, c := range []struct {
		hosts []string
		want  string // the host, or the error
		took  time.Duration
	}{
		{[]string{"good", "hung"}, "good", 0},
		{[]string{"down", "good"}, "good", 0},
		{[]string{"hung", "hung", "good"}, "good", 2 * nextSeedAfter},
		{[]string{"slow", "hung", "down"}, "slow", 5 * time.Second},
		{[]string{"slow", "good"}, "good", 5 * time.Second},
		{[]string{"down", "down", "hung"}, "refused; context deadline exceeded", deliveryTimeout},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), deliveryTimeout)
			defer cancel()
			opened, start := make(chan *namedSession, len(c.hosts)), time.Now()
			s, err := connectFirst(c.hosts, func(ctx context.Context, _ *sockets, host string) (session, error) {
				switch host {
				case "down":
					return nil, errors.New("refused")
				case "hung":
					<-ctx.Done()
					return nil, ctx.Err()
				case "slow": // It succeeds even if it is canceled.
					time.Sleep(5 * time.Second)
				}
				s := &namedSession{host: host}
				opened <- s
				return s, nil
			})(ctx, nil)
			got := fmt.Sprint(err)
			if err == nil {
				got = s.(*namedSession).host
			}
			if took := time.Since(start); got != c.want || took != c.took {
				t.Errorf("%q: got %q after %v, want %q after %v", c.hosts, got, took, c.want, c.took)
			}
			close(opened)
			for o := range opened {
				if o.closed == (o == s) {
					t.Errorf("%q: the session with %s is closed: %v", c.hosts, o.host, o.closed)
				}
			}
		})
	}
}
