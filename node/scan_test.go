package node_test

import (
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/metadata/record"
	"github.com/ostraka/ostraka/node"
)

func TestScanNodeLeavesOutOfflineDrives(t *testing.T) {
	fs := vfs.NewMem()
	set := openSet(t, fs, memPaths(t, fs, 1), nil)
	set.SetEpoch(member)
	d, b := set.Open()[0], metadata.Ballot{Counter: uint64(time.Now().Add(time.Minute).UnixMicro())}
	err := d.Install(bg, &metadata.InstallRequest{Header: metadata.Header{Epoch: 1},
		Address: metadata.Address{Kind: metadata.KindObject, Bucket: 1, Key: []byte("k")},
		Row:     metadata.Row{Ballot: b, Decided: true, State: metadata.State{ID: b}}})
	if err != nil {
		t.Fatal(err)
	}
	const offline = 77
	remote := node.NewRemote(newRPC(t, newFarNode(t, d).pipe), offline)
	m := &record.NodeScanRequest{Scan: metadata.ScanRequest{Kind: metadata.KindObject, Bucket: 1, Limit: 5},
		Drives: []uint16{offline, d.Num()}, Limits: []uint32{5, 5}}
	r, err := remote.ScanNode(bg, m)
	if err != nil || len(r.Page.Entries) != 1 || r.Holders[0] != 1<<1 || r.Drives[0].Responded || !r.Drives[1].Responded {
		t.Errorf("got %+v, %v; want one row from the second drive", r, err)
	}
	m.Limits = nil
	if _, err := remote.ScanNode(bg, m); !errs.Is(err, errs.Invalid) {
		t.Errorf("without limits: got %v, want an invalid request", err)
	}
}
