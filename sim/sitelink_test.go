package sim

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/upkeep/replicate"
)

// A mutation is a deliberate bug in the delivery of changes.
type mutation string

const (
	clearsEarly    mutation = "the mark is cleared before the transfer"
	clearsChanged  mutation = "the mark is cleared although the version has changed"
	losesMarkers   mutation = "delete markers are lost"
	losesDeletions mutation = "deletions are lost"
)

var errLink = errors.New("the other site did not respond")

// siteLink connects the sender of one process to the other site. It calls that site's object store
// as the S3 handlers do. It implements replicate.Destinations and replicate.Destination.
type siteLink struct{ s *server }

func (l siteLink) Open(_ context.Context, source object.Bucket, _ *bucket.ReplicationRule) (replicate.Destination, error) {
	if source.Versioning == object.Unversioned {
		return mirrorLink{l}, nil
	}
	return l, nil
}

// call runs f in a process of the other site, and calls stored if that process acknowledges it.
func (l siteLink) call(ctx context.Context, f func(context.Context, *server) error, stored func()) error {
	from := l.s.w.site
	p := from.pair
	delay := []time.Duration{time.Millisecond, 50 * time.Millisecond, time.Second, 8 * time.Second}[p.dice.intn(4)]
	if !sleepCtx(ctx, time.Duration(p.dice.intn(int(delay)))) || from.cut.Load() || l.s.crashed.Load() {
		return errLink
	}
	to := from.other().w.enter(p.dice)
	if to == nil {
		return errLink
	}
	defer to.leave()
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	defer context.AfterFunc(to.ctx, cancel)()
	if err := f(ctx, to); err != nil || to.crashed.Load() {
		return errors.Join(errLink, err)
	}
	p.mu.Lock()
	stored()
	p.mu.Unlock()
	if p.dice.intn(8) == 0 {
		return errLink // The response is lost.
	}
	return nil
}

// read returns the data of a transfer.
func (l siteLink) read(ctx context.Context, t *replicate.Transfer) ([]byte, error) {
	info, data, err := readVersion(ctx, l.s, t.Source.Name, t.Key, t.Version.VersionID)
	if errors.Is(err, object.ErrNoSuchKey) || errors.Is(err, object.ErrNoSuchVersion) || err == nil && info.ETag != t.Version.ETag {
		return nil, replicate.ErrChanged
	}
	return data, err
}

func readVersion(ctx context.Context, s *server, name, key, id string) (object.Info, []byte, error) {
	o, err := s.store.Get(ctx, name, key, object.GetOptions{VersionID: &id})
	if err != nil {
		return object.Info{}, nil, err
	}
	defer o.Close()
	var data bytes.Buffer
	_, err = o.WriteTo(&data)
	return o.Info, data.Bytes(), err
}

func (l siteLink) Ordered() bool { return true }

func (l siteLink) LatestOnly() bool { return false }

func (l siteLink) Send(ctx context.Context, t *replicate.Transfer) (note string, err error) {
	from, v := l.s.w.site, t.Version
	switch from.pair.mutation {
	case clearsEarly:
		l.clearMark(ctx, t)
	case clearsChanged:
		defer func() {
			if err == nil {
				l.clearMark(ctx, t)
			}
		}()
	case losesMarkers:
		if v.DeleteMarker {
			return "", nil
		}
	}
	var data []byte
	if !v.DeleteMarker && !t.Mark.Delivered {
		if data, err = l.read(ctx, t); err != nil {
			return "", err
		}
	}
	origin := &object.Origin{VersionID: v.VersionID, ModTime: v.ModTime, ETag: v.ETag, Lock: v.Lock,
		Replica: &object.Replica{Seq: v.Seq, Stamps: v.State.Stamps}}
	return "", l.call(ctx, func(ctx context.Context, to *server) error {
		b, err := to.store.HeadBucket(ctx, t.Rule.Bucket)
		switch {
		case err != nil:
			return err
		case v.DeleteMarker:
			_, err = to.store.Store.Delete(ctx, b, t.Key, object.DeleteOptions{Origin: origin})
		case t.Mark.Delivered:
			err = object.ErrReplicaExists
		default:
			_, err = to.store.Store.Put(ctx, b, t.Key, bytes.NewReader(data), object.PutOptions{Size: v.Size, Tags: v.Tags, Origin: origin})
		}
		if errors.Is(err, object.ErrReplicaExists) {
			if err = nil; !v.DeleteMarker {
				update := object.ReplicaUpdate{Tags: v.Tags, Lock: v.Lock, Stamps: v.State.Stamps}
				_, err = object.NewReplicator(to.store.Store).Update(ctx, b, t.Key, v.VersionID, update)
			}
		}
		return err
	}, func() { from.versionDelivered(v) })
}

func (l siteLink) Delete(context.Context, *replicate.Transfer) error {
	l.s.w.failf("the sender deletes an object of a versioned bucket")
	return nil
}

// clearMark clears the present mark of a transfer's version, as a faulty sender would.
func (l siteLink) clearMark(ctx context.Context, t *replicate.Transfer) {
	marks := object.NewReplicator(l.s.store.Store)
	a := metadata.Address{Kind: metadata.KindObject, Bucket: t.Source.ID, Key: []byte(t.Key)}
	k, _ := marks.Backlog(ctx, a, 1, func(v *object.MarkedVersion) bool { return v.Seq == t.Version.Seq })
	for _, v := range k.Versions {
		ack := object.Ack{Seq: v.Seq, Destination: t.Mark.Destination, Last: v.State.Marks[0].Last, Outcome: object.Delivered}
		marks.Acknowledge(ctx, []object.KeyAcks{{Address: a, Acks: []object.Ack{ack}}})
	}
}

// mirrorLink uses plain writes, which the other site applies in the order of their arrival.
type mirrorLink struct{ siteLink }

func (l mirrorLink) Ordered() bool { return false }

func (l mirrorLink) LatestOnly() bool { return true }

func (l mirrorLink) Send(ctx context.Context, t *replicate.Transfer) (string, error) {
	if t.Mark.Delivered {
		return "", nil // Only tags could have changed, and mirrored objects have none.
	}
	data, err := l.read(ctx, t)
	if err != nil {
		return "", err
	}
	return "", l.call(ctx, func(ctx context.Context, to *server) error {
		_, err := to.store.Put(ctx, t.Rule.Bucket, t.Key, bytes.NewReader(data), object.PutOptions{Size: int64(len(data))})
		return err
	}, func() { l.s.w.site.mirrored(l.s, t.Key, int(binary.BigEndian.Uint64(data))) })
}

func (l mirrorLink) Delete(ctx context.Context, t *replicate.Transfer) error {
	from := l.s.w.site
	if from.pair.mutation == losesDeletions {
		return nil
	}
	from.pair.mu.Lock()
	number := from.lastDeletion[t.Key]
	from.pair.mu.Unlock()
	return l.call(ctx, func(ctx context.Context, to *server) error {
		_, err := to.store.Delete(ctx, t.Rule.Bucket, t.Key, object.DeleteOptions{})
		return err
	}, func() { from.mirrored(l.s, t.Key, number) })
}
