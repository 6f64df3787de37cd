package integration

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
)

// upgradingCluster has three nodes with two drives each, which the previous release has created.
// Healing is paused, so a replacement switches its partitions and then stays open.
type upgradingCluster struct {
	t       *testing.T
	old     string // the binary of the previous release
	node    *member
	others  []*member // The leader is one of them.
	objects map[string][]byte
}

func newUpgradingCluster(t *testing.T) *upgradingCluster {
	c := &upgradingCluster{t: t, old: previousRelease.binary(t), objects: map[string][]byte{"k": randomBody(1, 100_000)}}
	all := formerClusterOf(t, c.old, 2, c.objects["k"])
	for i := range 12 {
		key := fmt.Sprint("key-", i)
		c.objects[key] = randomBody(uint64(2+i), []int{100, 20_000, 600_000}[i%3])
		all[0].put("bucket", key, c.objects[key])
	}
	all[0].waitHealthy(3 * time.Minute)
	all[0].runAdmin("heal", "pause")

	follower := (slices.Index(all, leaderOf(all)) + 1) % len(all)
	c.node = all[follower]
	c.others = slices.Delete(all, follower, follower+1)
	return c
}

// leaderOf waits until one of the members reports that it is the leader.
func leaderOf(members []*member) (leader *member) {
	poll(members[0].t, time.Minute, 200*time.Millisecond, "a leader", func() error {
		out, stderr, err := members[0].ostraka("admin", "node", "list", "--json")
		if err != nil {
			return fmt.Errorf("%w: %s", err, stderr)
		}
		var list struct {
			Nodes []struct {
				Address string `json:"address"`
				Leader  bool   `json:"leader"`
			} `json:"nodes"`
		}
		if err := json.Unmarshal([]byte(out), &list); err != nil {
			return err
		}
		for _, n := range list.Nodes {
			if i := slices.IndexFunc(members, func(m *member) bool { return m.node == n.Address }); i >= 0 && n.Leader {
				leader = members[i]
				return nil
			}
		}
		return errors.New(out)
	})
	return leader
}

// startReplacementAndKill lets the previous release start a replacement, and kills its node right
// away, usually while partitions are switching.
func (c *upgradingCluster) startReplacementAndKill() {
	c.node.newDisk(0)
	c.node.replaceDrive(c.node.dirs[0], "--no-wait")
	c.node.kill()
	leaderOf(c.others)
}

// startNode starts the node of the replacement, and checks that the replacement is still open.
func (c *upgradingCluster) startNode(exe string) {
	c.node.onlyDrives()
	c.node.runs(exe)
	c.node.start()
	if n, err := c.others[0].replacements(); n != 1 || err != nil {
		c.t.Fatalf("%d replacements are open (%v), want 1", n, err)
	}
}

// upgradeOthers upgrades the nodes that have no new drive.
func (c *upgradingCluster) upgradeOthers() {
	for _, m := range c.others {
		m.becomes("")
	}
}

// moveLeaderToOthers makes one of the other nodes the leader. Their restarts usually leave the
// leadership with the node of the replacement, and the previous release can report a lost quorum if
// the leader's drive fails.
func (c *upgradingCluster) moveLeaderToOthers() {
	c.node.kill()
	leaderOf(c.others)
	c.node.onlyDrives()
	c.node.start()
	c.node.complete(3)
}

func (c *upgradingCluster) awaitListing(m *member) {
	poll(c.t, 3*time.Minute, 500*time.Millisecond, "a complete listing", func() error {
		listed := 0
		for object := range m.minio().ListObjects(c.t.Context(), "bucket", minio.ListObjectsOptions{}) {
			if object.Err != nil {
				return object.Err
			}
			listed++
		}
		if listed != len(c.objects) {
			c.t.Fatalf("%d of %d objects are listed", listed, len(c.objects))
		}
		return nil
	})
}

func (c *upgradingCluster) finishReplacement() {
	c.node.runAdmin("heal", "resume")
	poll(c.t, 5*time.Minute, 500*time.Millisecond, "the replacement to finish", func() error {
		n, err := c.node.replacements()
		if err == nil && n > 0 {
			err = fmt.Errorf("%d replacements are open", n)
		}
		return err
	})
}

// checkRebuilt reads every object without one of the other nodes, which needs the new drive.
func (c *upgradingCluster) checkRebuilt() {
	c.others[0].kill()
	c.awaitListing(c.node)
	for key, body := range c.objects {
		c.node.get("bucket", key, body)
	}
}

func TestReplacementOfThePreviousReleaseFinishes(t *testing.T) {
	t.Parallel()
	t.Run("with an old leader and an upgraded node", func(t *testing.T) {
		c := newUpgradingCluster(t)
		c.startReplacementAndKill()
		c.startNode("")
		c.finishReplacement()
		c.checkRebuilt()
	})
	t.Run("with an upgraded leader and an old node", func(t *testing.T) {
		c := newUpgradingCluster(t)
		c.upgradeOthers()
		c.moveLeaderToOthers()
		c.startReplacementAndKill()
		c.awaitListing(c.others[0]) // The leader finishes a batch that the node has left blocked.
		c.startNode(c.old)
		c.finishReplacement()
		c.checkRebuilt()
	})
	t.Run("after the upgrade", func(t *testing.T) {
		c := newUpgradingCluster(t)
		c.startReplacementAndKill()
		c.startNode("")
		c.upgradeOthers()
		c.finishReplacement()
		c.node.waitHealthy(3 * time.Minute)
		c.checkRebuilt()
	})
}
