package node_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math"
	"net"
	"reflect"
	"sync/atomic"
	"testing"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/rpc"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
)

// This file closes the connection at each point of each call to a remote drive.

// remoteCall makes one request, or the few that belong together.
type remoteCall func(r *node.Remote) error

// callUntilClosed makes a call over one connection, which closes after limit bytes of the requests
// or of the responses. It reports whether the connection reached the limit.
func callUntilClosed(server *rpc.Server, num uint16, inRequest bool, limit int, call remoteCall) (closed bool, err error) {
	near, far := net.Pipe()
	cut := &cutConn{Conn: far, left: limit}
	if inRequest {
		cut.Conn = near
		near = cut
	} else {
		far = cut
	}
	served := make(chan struct{})
	go func() {
		defer close(served)
		_ = server.ServeConn(bg, far, self.Node) // The handshake can be cut too.
	}()

	var dialed atomic.Bool
	client := rpc.NewClient(rpc.ClientConfig{Self: self, MaxBulk: 1, Dial: func(context.Context) (net.Conn, error) {
		if dialed.Swap(true) {
			return nil, io.EOF // as from a TLS handshake that the other side ends
		}
		return near, nil
	}})
	err = call(node.NewRemote(client, num))
	_ = client.Close()
	_ = near.Close()
	<-served
	return cut.left == 0, err
}

// checkEveryClosePoint checks that a call either has the result that it has without a fault, or
// fails as unavailable. It returns the result without a fault.
func checkEveryClosePoint(t *testing.T, d node.Drive, firstByte int, call remoteCall) error {
	t.Helper()
	mux := rpc.NewMux()
	node.Serve(mux, func(uint16) (node.Drive, bool) { return d, true }, node.ServeOptions{})
	server := rpc.NewServer(rpc.ServerConfig{Mux: mux, Self: other})
	_, want := callUntilClosed(server, d.Num(), true, math.MaxInt, call)

	for _, inRequest := range []bool{true, false} {
		for limit, closed := firstByte, true; closed; limit++ {
			if limit > 400 && limit%4096 > 400 { // Skip most of the bytes within a shard's pages.
				limit += 300
			}
			var err error
			closed, err = callUntilClosed(server, d.Num(), inRequest, limit, call)
			unchanged := (err == nil) == (want == nil) && errs.KindOf(err) == errs.KindOf(want)
			isEOF := errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
			if isEOF || !unchanged && !errs.Is(err, errs.Unavailable) {
				t.Fatalf("closed after %d bytes (of the request: %v): got %v (EOF: %v), want %v or kind Unavailable",
					limit, inRequest, err, isEOF, want)
			}
		}
	}
	return want
}

// The handshake is longer than this in both directions. Only some tests close within it.
const nearEndOfHandshake = 50

func TestClosedConnectionFailsEveryMethodAsUnavailable(t *testing.T) {
	// Every call to a closed drive fails, so each success would come from the transport.
	d := memDrive(t)
	if err := d.Close(bg); err != nil {
		t.Fatal(err)
	}
	contextType := reflect.TypeFor[context.Context]()
	for method := range reflect.TypeFor[*node.Remote]().Methods() {
		if method.Type.NumIn() < 2 || method.Type.In(1) != contextType {
			continue
		}
		t.Run(method.Name, func(t *testing.T) {
			_ = checkEveryClosePoint(t, d, nearEndOfHandshake, func(r *node.Remote) error {
				args := []reflect.Value{reflect.ValueOf(r), reflect.ValueOf(bg)}
				for i := len(args); i < method.Type.NumIn(); i++ {
					if param := method.Type.In(i); param.Kind() == reflect.Pointer {
						args = append(args, reflect.New(param.Elem()))
					} else {
						args = append(args, reflect.Zero(param))
					}
				}
				results := method.Func.Call(args)
				err, _ := results[len(results)-1].Interface().(error)
				return err
			})
		})
	}
}

// damagedDrive finds damage at the end of each verification, and becomes full at the end of each
// shard.
type damagedDrive struct{ node.Drive }

func (damagedDrive) VerifyShard(ctx context.Context, _ erasure.Chunk, _ int, throttle node.Throttle) error {
	for range 2 {
		if err := throttle(ctx, 1<<20); err != nil {
			return err
		}
	}
	return errs.E("test", errs.Corrupt, "checksum mismatch")
}

func (d damagedDrive) Scrub(ctx context.Context, _ erasure.ShardID, _ int, throttle node.Throttle) (disk.ScrubReport, error) {
	return disk.ScrubReport{}, d.VerifyShard(ctx, erasure.Chunk{}, 0, throttle)
}

func (damagedDrive) CreateShard(context.Context, disk.ShardSpec) (disk.ShardWriter, error) {
	return fullWriter{}, nil
}

type fullWriter struct{}

func (fullWriter) Write(context.Context, []byte) error {
	return errs.E("test", errs.Full, "drive is full")
}
func (fullWriter) Abort() {}

func TestClosedConnectionIsNeitherSuccessNorDamage(t *testing.T) {
	intact := memDrive(t)
	chunk, content := oneChunk(t, 1, 100)
	w, err := intact.CreateShard(bg, spec(chunk))
	if err != nil {
		t.Fatal(err)
	}
	if err := stream(t, chunk, content, w); err != nil {
		t.Fatal(err)
	}
	if err := intact.PersistChunk(bg, chunk.Data, chunk.Index); err != nil {
		t.Fatal(err)
	}
	damaged := damagedDrive{intact}

	allow := func(context.Context, int) error { return nil }
	verify := func(r *node.Remote) error { return r.VerifyShard(bg, chunk, 0, allow) }
	for _, tc := range []struct {
		name  string
		drive node.Drive
		call  remoteCall
		want  string // the public text of the error without a fault
	}{
		{"verify an intact shard", intact, verify, ""},
		{"verify a damaged shard", damaged, verify, "checksum mismatch"},
		{"scrub", damaged, func(r *node.Remote) error {
			_, err := r.Scrub(bg, erasure.ShardID{}, 1, allow)
			return err
		}, "checksum mismatch"},
		{"write", damaged, func(r *node.Remote) error {
			w, err := r.CreateShard(bg, disk.ShardSpec{FileSize: 10})
			if err != nil {
				return err
			}
			defer w.Abort()
			return w.Write(bg, make([]byte, 10))
		}, "drive is full"},
		{"read", intact, func(r *node.Remote) error {
			open := func(ctx context.Context, _ int) (erasure.Source, error) { return r.OpenShard(ctx, chunk.Shard(0)) }
			reader, err := erasure.OpenChunk(bg, chunk, open, erasure.ReadOptions{})
			if err != nil {
				return err
			}
			defer reader.Close()
			return reader.WriteRange(bg, new(bytes.Buffer), 0, chunk.Size)
		}, ""},
		{"request in pieces", intact, func(r *node.Remote) error {
			err := node.InPieces(r).Install(bg, &metadata.InstallRequest{Header: metadata.Header{Epoch: 9}})
			if errs.Is(err, errs.Stale) || errs.Is(err, errs.Invalid) {
				return errs.E("test", errs.Stale, "rejected")
			}
			return err
		}, "rejected"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			got := ""
			if err := checkEveryClosePoint(t, tc.drive, 0, tc.call); err != nil {
				got = errs.Public(err)
			}
			if got != tc.want {
				t.Errorf("without a fault: got the error %q, want %q", got, tc.want)
			}
		})
	}
}

func TestVerificationWithoutAResultFails(t *testing.T) {
	const verifyShard = 38
	mux := rpc.NewMux()
	mux.HandleStream(verifyShard, func(context.Context, rpc.Peer, []byte, rpc.Stream) error { return nil })
	server := rpc.NewServer(rpc.ServerConfig{Mux: mux, Self: other})
	_, err := callUntilClosed(server, 1, true, math.MaxInt, func(r *node.Remote) error {
		return r.VerifyShard(bg, erasure.Chunk{}, 0, nil)
	})
	if !errs.Is(err, errs.Unavailable) {
		t.Errorf("got %v, want kind Unavailable", err)
	}
}
