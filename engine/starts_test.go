package engine

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/vfsx"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
)

// onlyNode is the network of a cluster that has one node.
type onlyNode disk.ID

func (n onlyNode) Self() disk.ID { return disk.ID(n) }

func (onlyNode) DialRaft(context.Context, disk.ID, string) (net.Conn, error) {
	return nil, net.ErrClosed
}

func (onlyNode) Call(context.Context, disk.ID, uint16, []byte) ([]byte, error) {
	return nil, net.ErrClosed
}

// lossyCluster is a cluster whose drives all report lost writes.
type lossyCluster struct{ Cluster }

type lossyDrives struct{ Found }

type lossyDrive struct{ node.Drive }

func (lossyCluster) All() Found { return lossyDrives{} }

func (lossyDrives) Shards(uint16) (node.Drive, bool) { return lossyDrive{}, true }

func (lossyDrive) Job(context.Context, string) ([]byte, error) { return []byte("detected"), nil }

func TestReadmittedNodeKeepsUnlistedShardsAfterACrash(t *testing.T) {
	checkUnlistedShardIsKept(t, true, (*Starts).closeRolledBack)
}

func TestLostWritesOfOtherNodesKeepUnlistedShards(t *testing.T) {
	checkUnlistedShardIsKept(t, false, func(s *Starts) {
		s.Nodes = lossyCluster{}
		s.closeRolledBack()
		time.Sleep(time.Minute)
		s.startSweeps(context.Background(), false)
		if !s.Drives.IsSweeping() {
			t.Error("the sweeps have not started")
		}
	})
}

// checkUnlistedShardIsKept gives a node a shard without a row, and restarts it twice.
func checkUnlistedShardIsKept(t *testing.T, readmits bool, startSweeps func(*Starts)) {
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		fs := vfs.NewMem()
		self := disk.NewID()
		check := func(results ...error) {
			t.Helper()
			if err := errors.Join(results...); err != nil {
				t.Fatal(err)
			}
		}
		run := func(steps func(*Starts)) {
			o := node.Options{FS: fs, WatchEvery: -1, Disk: disk.Options{MemTableSize: 256 << 10}}
			d := must(OpenDrives(ctx, []string{"/d1"}, o))
			defer d.Close(ctx)
			c := must(cluster.Open(ctx, cluster.Config{Drives: d.Copies(), Network: onlyNode(self)}))
			defer c.Close()
			steps(&Starts{Control: c, Drives: d, Self: self, Logger: slog.New(slog.DiscardHandler)})
		}
		register := func(s *Starts) {
			for range 30 { // The election takes a moment.
				time.Sleep(time.Second)
				check(s.Try(ctx))
				if s.Control.Claimed() {
					return
				}
			}
			t.Fatal("the start was not registered")
		}

		check(fs.MkdirAll("/d1", 0o700))
		run(func(s *Starts) {
			founders := []placement.Drive{{Num: 1, ID: s.Drives.Founders()[0].Drive}}
			layout := must(placement.NewLayout(founders, erasure.Profile{Data: 1}, 3))
			check(s.Control.Init(ctx, s.Drives.Cluster(), layout, cluster.Account{ID: "a"}, cluster.AccessKey{}))
			check(s.Drives.MarkFormed(ctx))
			member := cluster.Node{ID: self, Name: "n1", Roles: cluster.RoleStorage, Address: "127.0.0.1:1", Gossip: "127.0.0.1:2"}
			check(s.Control.BecomeCluster(ctx, member))
			register(s)
			if readmits {
				check(s.Control.Readmit(ctx, self))
			}
		})
		shard := "/d1/shards/00/" + strings.Repeat("0", 31) + "1.0.0"
		check(vfsx.WriteFile(fs, shard, []byte(strings.Repeat("x", 3*4096))))

		run(register) // The process dies right after the registration.
		run(func(s *Starts) {
			register(s)
			startSweeps(s)
			time.Sleep(time.Minute)
		})
		if _, err := fs.Stat(shard); err != nil {
			t.Errorf("the shard without a row was removed: %v", err)
		}
	})
}
