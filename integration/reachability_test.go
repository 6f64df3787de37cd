package integration

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// unreachable returns the nodes that gossip reports as alive but m cannot reach, mapped from name
// to reason.
func (m *member) unreachable() (map[string]string, error) {
	out, stderr, err := m.ostraka("admin", "node", "list", "--json")
	if err != nil {
		return nil, fmt.Errorf("%w: %s", err, stderr)
	}
	var list struct {
		Nodes []struct {
			Name        string `json:"name"`
			State       string `json:"state"`
			Unreachable string `json:"unreachable"`
		} `json:"nodes"`
	}
	if err := json.Unmarshal([]byte(out), &list); err != nil {
		return nil, err
	}
	why := map[string]string{}
	for _, n := range list.Nodes {
		if n.State == "alive" && n.Unreachable != "" {
			why[n.Name] = n.Unreachable
		}
	}
	return why, nil
}

// without waits until the other members report the node as alive but unreachable, with an error
// that contains reason, and count its drives as offline.
func without(t *testing.T, name, reason string, others ...*member) {
	t.Helper()
	for _, m := range others {
		poll(t, time.Minute, 100*time.Millisecond, "the other nodes to lose contact with "+name, func() error {
			why, err := m.unreachable()
			if err != nil {
				return err
			}
			if !strings.Contains(why[name], reason) || len(why) != 1 {
				return fmt.Errorf("not reachable are %q", why)
			}
			status, r, err := m.readiness()
			if err != nil || status != 200 || !strings.Contains(strings.Join(r.Missing, ";"), "node "+name) {
				return fmt.Errorf("readiness returned %d, %+v, %v", status, r, err)
			}
			return nil
		})
		out, stderr, err := m.ostraka("admin", "info")
		if err != nil || !strings.Contains(out, "4 of 6 online") || !strings.Contains(out, reason) {
			t.Errorf("admin info: %v %s\n%s", err, stderr, out)
		}
		out, stderr, err = m.ostraka("admin", "node", "list")
		if err != nil || !strings.Contains(out, "alive, not reachable") || !strings.Contains(out, reason) {
			t.Errorf("admin node list: %v %s\n%s", err, stderr, out)
		}
	}
}

// A node that gossips but is unreachable must be reported as missing, so that an operator does not
// restart a second node. The test uses two causes: a closed port, and a clock that was two weeks
// behind at startup. Once the clock is corrected, the node returns quickly.
func TestNodeThatOnlyGossipsIsReportedUnreachable(t *testing.T) {
	t.Parallel()
	all := formCluster(t)
	last := all[2]
	last.onlyDrives()
	args := last.args

	last.stop(30 * time.Second)
	// The node listens on a port that is neither its previous nor its advertised one, as if behind
	// a firewall.
	last.args = append(slices.Clone(args), "--node-address", freeAddress(t), "--advertise", freeAddress(t))
	last.launch()
	without(t, "z3", "connection refused", all[0], all[1])

	last.stop(30 * time.Second)
	clock := filepath.Join(t.TempDir(), "clock")
	set := func(ahead string) {
		if err := os.WriteFile(clock+".new", []byte(ahead), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Rename(clock+".new", clock); err != nil {
			t.Fatal(err)
		}
	}
	set("-336h")
	last.args = args
	last.env = append(last.env, "OSTRAKA_UNSAFE_TESTING=yes", "OSTRAKA_UNSAFE_TEST_CLOCK="+clock)
	last.launch()
	without(t, "z3", "clock", all[0], all[1])
	set("0s")
	for _, m := range all {
		m.complete(3)
	}
	if out, _, err := all[0].ostraka("admin", "node", "list"); err != nil || strings.Contains(out, "reachable") {
		t.Errorf("with all nodes online, node list returned %v, want no reachability warning:\n%s", err, out)
	}
}
