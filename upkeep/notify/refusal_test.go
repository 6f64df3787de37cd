package notify_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/upkeep/upkeeptest"
)

func TestTargetThatRejectsEverythingGetsABackoff(t *testing.T) {
	const events, perRound = 200, 16
	w := upkeeptest.New(t, object.Unversioned)
	r := &receiver{got: map[string]int{}, refuses: `"key":"bad`}
	telling(w, "target")
	n := notifier(w, r)
	for i := range events {
		w.Put(fmt.Sprint("bad", i), 1)
	}
	w.Heal() // Repair the drive that the notifier reads, in case it missed a write.
	// run passes the given time, and returns the number of attempts.
	run := func(d time.Duration) int {
		before := r.tries
		for range d / (5 * time.Second) {
			for range 2 * perRound {
				n.Step(t.Context())
			}
			w.Clock.Pass(5 * time.Second)
		}
		return r.tries - before
	}
	run(90 * time.Second)
	if tries := run(time.Minute); tries == 0 || tries > 2*perRound {
		t.Errorf("the target got %d requests in a minute, want between 1 and %d", tries, 2*perRound)
	}

	w.Put("good", 1)
	w.Heal()
	run(70 * time.Second)
	if len(r.got) != 1 {
		t.Errorf("an acceptable event did not arrive within the backoff: %+v", n.Status())
	}

	r.refuses = ""
	for range 3 {
		run(40 * time.Second)
	}
	if len(r.got) != events+1 {
		t.Errorf("two minutes after the target has recovered, it has %d of %d events", len(r.got), events+1)
	}
}
