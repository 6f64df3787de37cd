package integration

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"
)

// A node fails permanently. Its drives are force-removed, their data is rebuilt, and the node is
// removed. If it returns after all, the cluster rejects it and it reports why.
func TestDeadNodeIsForceRemoved(t *testing.T) {
	t.Parallel()
	first := newMember(t, "server", 2, nil, "z1", "--expect", "3", "--profile", "2+1")
	first.launch()
	poll(t, time.Minute, 10*time.Millisecond, "the cluster secret", func() error {
		_, err := os.Stat(first.secret)
		return err
	})
	second, dead := newMember(t, "server", 2, first, "z2"), newMember(t, "server", 2, first, "z3")
	for _, m := range []*member{second, dead} {
		m.launch()
	}
	for _, m := range []*member{first, second, dead} {
		poll(t, 2*time.Minute, 50*time.Millisecond, "the first layout", func() error { return m.probe("/-/ready") })
	}
	bodies := map[string][]byte{"small": randomBody(1, 3000), "large": randomBody(2, 3_000_000), "empty": {}}
	first.makeBucket("photos")
	for key, body := range bodies {
		second.put("photos", key, body)
	}
	admin := func(m *member, args ...string) (string, error) {
		out, stderr, err := m.ostraka(append([]string{"admin"}, args...)...)
		if err != nil {
			err = fmt.Errorf("%w: %s", err, stderr)
		}
		return out, err
	}
	if _, err := admin(first, "node", "drain", "z3", "--dead", "--yes"); err == nil || !strings.Contains(err.Error(), "is online") {
		t.Fatalf("force-removing an online node returned %v, want a rejection", err)
	}
	if _, err := admin(first, "node", "zone", "z2", "z2-other"); err != nil {
		t.Fatal(err)
	}
	first.threeVoters()
	dead.kill()
	first.put("photos", "later", bodies["large"])
	bodies["later"] = bodies["large"]
	poll(t, 2*time.Minute, time.Second, "the node to be force-removed", func() error {
		_, err := admin(first, "node", "drain", "z3", "--dead", "--yes")
		return err
	})
	poll(t, 5*time.Minute, time.Second, "the plan to finish", func() error {
		out, err := admin(second, "layout", "show", "--json")
		if err == nil && !strings.Contains(out, `"plan": null`) {
			err = fmt.Errorf("still in progress: %s", out)
		}
		return err
	})
	for key, body := range bodies {
		first.get("photos", key, body)
		second.get("photos", key, body)
	}
	// The rebuilt data is verified, and every remaining node reports this.
	for _, m := range []*member{first, second} {
		poll(t, 2*time.Minute, time.Second, "a check of the rebuilt data", func() error {
			out, err := admin(m, "heal", "status", "--json")
			if err == nil && !strings.Contains(out, `"state": "healthy"`) {
				err = fmt.Errorf("not healthy: %s", out)
			}
			return err
		})
	}

	// The node returns before it is removed. It closes its drives, and reports this at its next
	// start.
	dead.onlyDrives()
	dead.launch()
	poll(t, 2*time.Minute, 200*time.Millisecond, "the drives to be rejected", func() error {
		out, err := admin(dead, "drive", "list", "--json")
		if err == nil && strings.Count(out, `"state": "replaced"`) != 2 {
			err = fmt.Errorf("not both are: %s", out)
		}
		return err
	})
	dead.stop(time.Minute)
	if out := refused(t, dead.env, append(append([]string{"server", "--address", dead.addr}, dead.args...), dead.dirs...)...); !strings.Contains(out, "force-removed") {
		t.Errorf("a force-removed node printed %q, want an error about its removal", out)
	}
	poll(t, 2*time.Minute, time.Second, "the node to be removed", func() error {
		_, err := admin(second, "node", "remove", "z3")
		return err
	})
	if out, err := admin(first, "node", "list"); err != nil || strings.Contains(out, "z3") || !strings.Contains(out, "z2-other") {
		t.Errorf("node list returned %v, want the nodes without z3:\n%s", err, out)
	}
}
