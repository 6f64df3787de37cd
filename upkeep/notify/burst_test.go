package notify_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/upkeep/notify"
	"github.com/ostraka/ostraka/upkeep/upkeeptest"
)

// runNotifier runs n until the test ends.
func runNotifier(t *testing.T, n *notify.Notifier) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { n.Run(ctx) })
	t.Cleanup(func() { cancel(); running.Wait() })
}

// delivered returns the number of distinct events that r has accepted.
func (r *receiver) delivered() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.got)
}

func TestBurstOnOneKeyLosesNoEvent(t *testing.T) {
	for _, behind := range []bool{false, true} {
		t.Run(fmt.Sprint("first drive behind: ", behind), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w, r := upkeeptest.New(t, object.Enabled), &receiver{got: map[string]int{}}
				var burst []object.DeleteRequest
				for i := range 3*metadata.MaxEvents + 1 {
					text := fmt.Sprint(i)
					info, err := w.Store.Put(t.Context(), "bkt", "k", strings.NewReader(text), object.PutOptions{Size: int64(len(text))})
					if err != nil {
						t.Fatal(err)
					}
					burst = append(burst, object.DeleteRequest{Key: "k", DeleteOptions: object.DeleteOptions{VersionID: &info.VersionID}})
				}
				w.Settle()
				telling(w, "target")
				if l := w.Control.Layout(); behind {
					var accepts atomic.Int32
					first := l.Group(l.PartitionOf(1, []byte("k"))).Drives[0]
					fault := upkeeptest.Fault(func(drive uint16, request any) error {
						if _, ok := request.(*metadata.AcceptRequest); ok && drive == first && accepts.Add(1) == 10 {
							return errors.New("the drive misses one write")
						}
						return nil
					})
					w.Fault.Store(&fault)
				}
				n := notifier(w, r)
				runNotifier(t, n)
				out, err := w.Store.DeleteMany(t.Context(), "bkt", burst)
				for _, o := range out {
					err = errors.Join(err, o.Err)
				}
				if err != nil {
					t.Fatal(err)
				}
				time.Sleep(time.Second) // The sleep uses virtual time.
				if err := w.Healer.Pass(t.Context()); err != nil {
					// Repair any drive that missed the last writes.
					t.Fatal(err)
				}
				time.Sleep(time.Second) // The sleep uses virtual time.
				if sent, lost := n.Status()[len(n.Status())-1].Sent, w.Store.Stats().UntoldEvents; int(sent) != len(burst) || lost != 0 {
					t.Errorf("%d events were sent and %d counted as lost, want %d and 0", sent, lost, len(burst))
				}
			})
		})
	}
}

// A record has the maximum number of pending events, and the first drive of its partition has
// missed all of them. A gateway cannot be relied on to update that drive, so the storage nodes must
// deliver the events without help from the writer.
func TestFullRecordIsDeliveredIfTheFirstDriveIsBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, r := upkeeptest.New(t, object.Enabled), &receiver{got: map[string]int{}}
		w.Put("k", 1)
		w.Put("k", 2)
		w.Settle()
		telling(w, "target")
		l := w.Control.Layout()
		first := l.Group(l.PartitionOf(1, []byte("k"))).Drives[0]
		fault := upkeeptest.Fault(func(drive uint16, request any) error {
			if _, ok := request.(*metadata.AcceptRequest); ok && drive == first {
				return errors.New("the drive misses the write")
			}
			return nil
		})
		w.Fault.Store(&fault)
		for i := range metadata.MaxEvents {
			w.Put("k", i+3)
		}
		synctest.Wait()
		w.Fault.Store(nil)
		runNotifier(t, notifier(w, r))
		time.Sleep(2 * time.Second) // The sleep uses virtual time.
		if got := r.delivered(); got != metadata.MaxEvents {
			t.Errorf("%d events were delivered, want %d", got, metadata.MaxEvents)
		}
	})
}

// A gateway cannot tell whether a notification target is down. When a key's event list is full, the
// first write therefore waits for delivery. Later writes to the key must not wait again.
func TestOutageDelaysOneWritePerKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := upkeeptest.New(t, object.Unversioned)
		telling(w, "target")
		began := time.Now()
		for i := range metadata.MaxEvents + 20 {
			w.Put("k", i+1)
		}
		if took, lost := time.Since(began), w.Store.Stats().UntoldEvents; took > 11*time.Second || lost != 20 {
			t.Errorf("the writes took %v and lost %d events, want 10s and 20", took, lost)
		}
	})
}

// Events that are pushed out of a full record are still delivered if the sender has them in memory.
// Those events must not be counted as lost.
func TestLostEventsAreCountedExactly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, r := upkeeptest.New(t, object.Unversioned), &receiver{got: map[string]int{}, down: true}
		telling(w, "target")
		n := notifier(w, r)
		n.Now, w.Events = time.Now, n
		gateway, end := w.Gateway()
		defer end()
		runNotifier(t, n)
		const writes = 4 * metadata.MaxEvents
		began := time.Now()
		for i := range writes {
			text := fmt.Sprint(i)
			if _, err := gateway.Put(t.Context(), "bkt", "k", strings.NewReader(text), object.PutOptions{Size: int64(len(text))}); err != nil {
				t.Fatal(err)
			}
		}
		if took := time.Since(began); took > 3*time.Second {
			t.Errorf("the writes waited %v for a target that is known to be down", took)
		}
		r.turn(false)
		time.Sleep(10 * time.Second) // The sleep uses virtual time.
		if got, lost := r.delivered(), int(gateway.Stats().UntoldEvents); got+lost != writes || got <= metadata.MaxEvents {
			t.Errorf("%d events were delivered and %d counted as lost, want %d in total", got, lost, writes)
		}
	})
}

func TestRestartReportsTheEventsThatExistedOnlyInMemory(t *testing.T) {
	for _, evicted := range []int{0, 3} {
		synctest.Test(t, func(t *testing.T) {
			w := upkeeptest.New(t, object.Unversioned)
			r := &receiver{got: map[string]int{}, down: true}
			telling(w, "target")
			n := notifier(w, r)
			n.Now = time.Now
			w.Events = n
			gateway, end := w.Gateway()
			defer end()
			for i := range metadata.MaxEvents + evicted {
				text := fmt.Sprint(i)
				if _, err := gateway.Put(t.Context(), "bkt", "k", strings.NewReader(text), object.PutOptions{Size: int64(len(text))}); err != nil {
					t.Fatal(err)
				}
				synctest.Wait()
				n.Step(t.Context())
			}
			if drops := append(gateway.DroppedEvents(), n.Drops.Recent()...); len(drops) > 0 {
				t.Fatalf("the drops %+v are reported, although the sender has all events in memory", drops)
			}

			time.Sleep(time.Minute) // In this virtual time, the drives learn of the last decision.
			restarted := notifier(w, r)
			for range 10 { // A step reads one page of one drive.
				restarted.Step(t.Context())
			}
			drops := restarted.Drops.Recent()
			if len(drops) != min(evicted, 1) || evicted > 0 && drops[0].Bucket != "bkt" {
				t.Errorf("after %d evictions and a restart, the reported drops are %+v", evicted, drops)
			}
		})
	}
}
