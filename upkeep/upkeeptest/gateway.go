package upkeeptest

import (
	"context"
	"errors"
	"time"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/object/objecttest"
)

// gateway returns a new metadata client and object store for requests.
func (w *World) gateway() (*metadata.Client, objecttest.Named) {
	// SettleAfter is real time. If it were short, a drive would miss writes on a busy machine.
	meta := metadata.NewClient(metadata.ClientConfig{Replicas: w, Now: w.Clock.Now, SettleAfter: 10 * time.Second})
	return meta, objecttest.Named{Store: object.New(object.Config{Control: w.Control, Drives: w, Meta: meta, Now: w.Clock.Now, InlineLimit: 4 << 10, CopyLimit: 1 << 10,
		ChunkSize: 64 << 10, MinPartSize: 1, CacheBytes: -1, Events: w.Events, Budget: w.Budget, Retired: w.Replaces.IsRetired,
		Held: func(ctx context.Context) (*object.UsageReport, error) {
			t, err := w.Healer.Parts.Usage.Collect(ctx)
			if err != nil {
				return nil, err
			}
			return &object.UsageReport{Buckets: t.Buckets, Inexact: t.Inexact > 0}, nil
		},
		ClassProfile: func(class string) (erasure.Profile, bool) { p, ok := w.Classes[class]; return p, ok }})}
}

// Gateway returns an additional gateway, as in a second process. The caller must call the returned
// function before the world stops.
func (w *World) Gateway() (g objecttest.Named, end func()) {
	meta, g := w.gateway()
	return g, func() {
		w.T.Helper()
		ctx := context.Background()
		if err := errors.Join(g.Close(ctx), meta.Close(ctx)); err != nil {
			w.T.Error(err)
		}
	}
}

// Fault is called before a drive receives a *metadata.PrepareRequest, *metadata.AcceptRequest,
// *metadata.PinRequest or disk.ShardSpec. If it returns an error, the request does not reach the
// drive.
type Fault func(drive uint16, request any) error

// faulty wraps a drive and applies the world's Fault.
type faulty struct {
	node.Drive
	w *World
}

func (f faulty) fail(request any) error {
	if fault := f.w.Fault.Load(); fault != nil {
		return (*fault)(f.Num(), request)
	}
	return nil
}

func (f faulty) Prepare(ctx context.Context, m *metadata.PrepareRequest) (*metadata.PrepareReply, error) {
	if err := f.fail(m); err != nil {
		return nil, err
	}
	return f.Drive.Prepare(ctx, m)
}

func (f faulty) Accept(ctx context.Context, m *metadata.AcceptRequest) (*metadata.AcceptReply, error) {
	if err := f.fail(m); err != nil {
		return nil, err
	}
	return f.Drive.Accept(ctx, m)
}

func (f faulty) Pin(ctx context.Context, m *metadata.PinRequest) (*metadata.PinReply, error) {
	if err := f.fail(m); err != nil {
		return nil, err
	}
	return f.Drive.Pin(ctx, m)
}

func (f faulty) CreateShard(ctx context.Context, s disk.ShardSpec) (disk.ShardWriter, error) {
	if err := f.fail(s); err != nil {
		return nil, err
	}
	return f.Drive.CreateShard(ctx, s)
}
