package node_test

import (
	"bytes"
	"context"
	"net"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/rpc/rpctest"
	"github.com/ostraka/ostraka/node"
)

// This file tests which writers an upload drops if the links to their nodes are slow.

// discardingDrive discards the shards that it receives, but hangs in those of the data ID hangsIn.
type discardingDrive struct {
	node.Drive
	hangsIn erasure.DataID
}

func (discardingDrive) Num() uint16 { return 1 }

func (d discardingDrive) CreateShard(_ context.Context, s disk.ShardSpec) (disk.ShardWriter, error) {
	return discardingWriter{hangs: s.ID.Data == d.hangsIn}, nil
}

type discardingWriter struct{ hangs bool }

func (discardingWriter) Abort() {}

func (w discardingWriter) Write(ctx context.Context, _ []byte) error {
	time.Sleep(time.Millisecond) // A local drive finishes each group at another time.
	if w.hangs {
		<-ctx.Done()
	}
	return errs.Wrap("test", ctx.Err())
}

// behindLine returns d as a remote drive whose requests use a line.
func behindLine(t *testing.T, d node.Drive, line *rpctest.Line) node.Drive {
	far := newFarNode(t, d)
	return node.NewRemote(newRPC(t, func(ctx context.Context) (net.Conn, error) {
		c, err := far.pipe(ctx)
		return line.Wrap(c), err
	}), d.Num())
}

// upload encodes a chunk onto the drives, and returns the shards that were dropped.
func upload(t *testing.T, id byte, size int, p erasure.Profile, quorum int, drives []node.Drive) (dropped []int, err error) {
	c := erasure.Chunk{Data: erasure.DataID{id}, Profile: p, Size: int64(size)}
	var sinks []erasure.Sink
	for j, d := range drives {
		w, err := d.CreateShard(bg, disk.ShardSpec{ID: c.Shard(j), FileSize: erasure.ShardFileSize(p, c.Size)})
		if err != nil {
			return nil, err
		}
		defer w.Abort()
		sinks = append(sinks, w)
	}
	encoder := erasure.NewEncoder(erasure.EncoderOptions{})
	t.Cleanup(func() { _ = encoder.Wait(bg) })
	result, err := encoder.Encode(bg, c, bytes.NewReader(make([]byte, size)), quorum, sinks)
	for j, failed := range result.Failed {
		if failed != nil {
			dropped = append(dropped, j)
		}
	}
	return dropped, err
}

func TestUploadJudgesWritersByTheirLinks(t *testing.T) {
	const local, slow = -1, 32 << 10 // A shard of 1 MiB takes 32 seconds.
	for _, tc := range []struct {
		name    string
		parity  uint8
		quorum  int
		rates   []int // of the links to the drives; the profile has two data shards
		dropped []int
		fails   bool
	}{
		{"equally slow", 1, 2, []int{local, slow, slow}, nil, false},
		{"equally slow, from a gateway", 1, 2, []int{slow, slow, slow}, nil, false},
		{"the only remote writer", 2, 3, []int{local, local, local, slow}, nil, false},
		{"six times slower, and the only redundancy", 1, 2, []int{local, 6 * slow, slow}, nil, false},
		{"twenty times slower, and the only redundancy", 1, 2, []int{local, 20 * slow, slow}, []int{2}, false},
		{"twenty times slower, but needed", 1, 3, []int{local, 20 * slow, slow}, nil, false},
		{"six times slower, with other redundancy", 2, 3, []int{local, 6 * slow, 6 * slow, slow}, []int{3}, false},
		{"about as slow as a needed writer", 2, 3, []int{local, 6 * slow, 2 * slow, slow}, nil, false},
		{"a trickle", 1, 2, []int{local, local, 4 << 10}, []int{2}, false},
		{"only trickles", 1, 2, []int{4 << 10, 4 << 10, 4 << 10}, []int{0, 1, 2}, true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var drives []node.Drive
				for _, rate := range tc.rates {
					var d node.Drive = discardingDrive{}
					if rate != local {
						d = behindLine(t, d, &rpctest.Line{Rate: rate})
					}
					drives = append(drives, d)
				}
				began := time.Now()
				dropped, err := upload(t, 1, 2<<20, erasure.Profile{Data: 2, Parity: tc.parity}, tc.quorum, drives)
				if (err != nil) != tc.fails || !slices.Equal(dropped, tc.dropped) {
					t.Errorf("dropped the shards %v with the error %v, want %v, and an error: %v", dropped, err, tc.dropped, tc.fails)
				}
				if took := time.Since(began); len(tc.dropped) > 0 && took > 25*time.Second {
					t.Errorf("the upload took %v, although it dropped the slow writers", took)
				}
			})
		})
	}
}

func TestUploadKeepsSlowWritersOverSeveralGroups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		uplink := &rpctest.Line{Rate: 128 << 10}
		drives := []node.Drive{discardingDrive{}, behindLine(t, discardingDrive{}, uplink), behindLine(t, discardingDrive{}, uplink)}
		if dropped, err := upload(t, 1, 10<<20, erasure.Profile{Data: 2, Parity: 1}, 2, drives); err != nil || dropped != nil {
			t.Errorf("dropped the shards %v with the error %v, want none", dropped, err)
		}
	})
}

func TestOtherTrafficDoesNotHideAHungDrive(t *testing.T) {
	for _, tc := range []struct {
		name  string
		rate  int
		limit time.Duration
	}{
		{"fast link", 0, 10*time.Second + time.Millisecond},
		{"full link", 512 << 10, 10500 * time.Millisecond}, // This includes the creation of the shard.
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const hung = 9
				profile := erasure.Profile{Data: 1, Parity: 1}
				drives := []node.Drive{discardingDrive{}, behindLine(t, discardingDrive{hangsIn: erasure.DataID{hung}}, &rpctest.Line{Rate: tc.rate})}
				ctx, cancel := context.WithTimeout(bg, time.Minute)
				var others sync.WaitGroup
				defer others.Wait()
				defer cancel()
				for range 2 {
					others.Go(func() {
						for ctx.Err() == nil {
							if dropped, err := upload(t, 1, 256<<10, profile, 1, drives); err != nil || dropped != nil {
								t.Errorf("an upload to a working drive dropped the shards %v with the error %v", dropped, err)
							}
							time.Sleep(300 * time.Millisecond)
						}
					})
				}

				time.Sleep(time.Second)
				began := time.Now()
				dropped, err := upload(t, hung, 512<<10, profile, 1, drives)
				if took := time.Since(began); err != nil || !slices.Equal(dropped, []int{1}) || took > tc.limit {
					t.Errorf("dropped the shards %v after %v with the error %v, want shard 1 within %v", dropped, took, err, tc.limit)
				}
			})
		})
	}
}
