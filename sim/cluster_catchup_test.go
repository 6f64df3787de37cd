package sim

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/upkeep/health"
)

func TestClusterCatchesUpOverLongRoundTrips(t *testing.T) {
	skipIfShort(t)
	// The two other nodes repair some objects twice where their tasks meet. Depending on the
	// schedule, that affects up to 128 objects, one per worker, and each adds four times its shard
	// to the traffic. With this many objects, that fixed cost stays within the limit.
	const objects = 1800
	for _, tc := range []struct {
		name      string
		callDelay time.Duration // A busy CPU delays each call to a drive by up to this.
	}{
		{"idle CPU", 0},
		{"busy CPU", 40 * time.Millisecond},
	} {
		t.Run(tc.name, func(t *testing.T) {
			var firstShard time.Duration
			var rate, traffic float64
			playLinkTrial(t, func(t *trial) { firstShard, rate, traffic = t.catchUp(objects, tc.callDelay) })
			t.Logf("caught up at %.0f objects per second; the links carried %.2f times the missing bytes", rate, traffic)
			t.Logf("the first shard arrived after %v", firstShard)
			if firstShard > 12*time.Second {
				t.Error("the catch-up starts too late: want the first shard within 12 seconds")
			}
			if rate < 50 || traffic > 3 {
				t.Error("the catch-up is too slow or moves too much: want at least 50 objects per second, and at most 3 times the bytes")
			}
		})
	}
}

// catchUp lets a node miss objects, and return over a round trip of 30 ms. It returns the time
// until the node has its first shard, the objects that it has received per second, and the traffic
// until the work lists are empty as a multiple of the missing bytes. That traffic includes records.
func (t *trial) catchUp(count int, callDelay time.Duration) (firstShard time.Duration, rate, traffic float64) {
	wires := t.g.wires
	wires.edit(func() { wires.late = 0 })
	sleep(10 * time.Second)
	victim := t.victim.member.m
	victim.shutDown()
	content := incompressible(chunkSize)
	for i := range count {
		t.must("upload an object", func() error {
			_, err := t.changer.store.Put(t.ctx, t.bucket, fmt.Sprint("k", i), bytes.NewReader(content), object.PutOptions{Size: chunkSize})
			return err
		})
	}

	wires.edit(func() { wires.latency = 15 * time.Millisecond })
	sleep(10 * time.Second)
	stored := len(shardFiles(victim.drives[0]))
	wires.edit(func() { wires.carried = 0 })
	victim.boot()
	began := time.Now()
	for _, m := range t.g.storage() {
		m.links.atLeast(callDelay)
		m.process().engine.Healer.Configure(health.Settings{})
		m.process().engine.Healer.Trigger()
	}
	awaitShards := func(shards int) time.Duration {
		for len(shardFiles(victim.drives[0])) < stored+shards && time.Since(began) < 10*time.Minute {
			sleep(500 * time.Millisecond)
		}
		return time.Since(began)
	}
	firstShard = awaitShards(1)
	rate = float64(count) / awaitShards(count).Seconds()

	t.g.ask(victim)
	t.g.await("empty work lists", t.g.w.pending)
	wires.edit(func() { traffic = float64(wires.carried) / float64(count*chunkSize/2) })
	return firstShard, rate, traffic
}
