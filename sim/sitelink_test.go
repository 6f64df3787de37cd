package sim

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/replication/replicate"
)

// A mutation is a deliberate bug in the delivery of changes.
type mutation string

const (
	clearsEarly        mutation = "the mark is cleared before the transfer"
	clearsChanged      mutation = "the mark is cleared although the version has changed"
	losesMarkers       mutation = "delete markers are lost"
	losesDeletions     mutation = "deletions are lost"
	trustsLateRequests mutation = "a request without a response is assumed to have failed"
)

var errLink = errors.New("the other site did not respond")

// siteLinks connects the sender of one process to the other sites. It implements replicate.Destinations.
type siteLinks struct{ s *server }

func (l siteLinks) Open(_ context.Context, source object.Bucket, rule *bucket.ReplicationRule) (replicate.Destination, error) {
	link := siteLink{l.s, l.s.w.site.other()}
	if rule.Remote == "third" {
		link.to = link.to.pair.sites[2]
	}
	if source.Versioning == object.Unversioned {
		return mirrorLink{link}, nil
	}
	return link, nil
}

func (l siteLinks) Identify(ctx context.Context, source object.Bucket, rule *bucket.ReplicationRule) (replicate.Identity, error) {
	d, err := l.Open(ctx, source, rule)
	if err != nil || l.s.w.site.cut.Load() {
		return replicate.Identity{}, errLink
	}
	return d.Identity(), l.s.w.site.other().probeFailure()
}

// siteLink calls the object store of another site as the S3 handlers do. It implements
// replicate.Destination.
type siteLink struct {
	s  *server
	to *site
}

func (l siteLink) Identity() replicate.Identity {
	return replicate.Identity{ID: strconv.Itoa(l.to.num) + strings.Repeat("'", int(l.to.idle.generation.Load()))}
}

// call runs f in a process of the other site, and calls stored if that process acknowledges it. Some
// requests arrive after call has failed, even if the sender has crashed by then.
func (l siteLink) call(ctx context.Context, t *replicate.Transfer, f func(context.Context, *server) error, stored func()) error {
	from := l.s.w.site
	p := from.pair
	delay := []time.Duration{time.Millisecond, 50 * time.Millisecond, time.Second, 8 * time.Second}[p.dice.intn(4)]
	if !sleepCtx(ctx, time.Duration(p.dice.intn(int(delay)))) || from.cut.Load() || l.s.crashed.Load() {
		return errLink
	}
	lateBy := time.Duration(p.dice.intn(int(time.Minute)))
	p.mu.Lock()
	late := !p.converging && p.dice.intn(p.lateOneIn) == 0
	if late {
		p.delayed.Go(func() {
			sleep(lateBy)
			_ = l.arrive(context.Background(), f, stored) // Nothing waits for the response.
		})
	}
	p.mu.Unlock()
	err := errLink
	if late {
		from.w.count("late request")
	} else if err = l.arrive(ctx, f, stored); err == nil && p.dice.intn(8) == 0 {
		err = errLink // The response is lost.
	}
	t.Unanswered = err != nil && p.mutation != trustsLateRequests
	return err
}

// arrive is the part of call that runs at the other site.
func (l siteLink) arrive(ctx context.Context, f func(context.Context, *server) error, stored func()) error {
	p := l.to.pair
	to := l.to.w.enter(p.dice)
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
	defer p.mu.Unlock()
	stored()
	return nil
}

func (l siteLink) Has(context.Context, *replicate.Transfer) (bool, error) {
	l.s.w.failf("the sender looks up a replica that has come from the destination, or that it must forward")
	return false, errLink
}

func (l siteLink) Verify(context.Context, *replicate.Transfer) (replicate.Difference, error) {
	l.s.w.failf("the sender verifies a copy at an ordered destination")
	return 0, errLink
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

func (l siteLink) CheckLock(*replicate.Transfer) error { return nil }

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
	if !v.DeleteMarker && !t.Mark.Delivered && !t.AttributesOnly {
		if data, err = l.read(ctx, t); err != nil {
			return "", err
		}
	}
	via := v.State.Via
	if own := strconv.Itoa(from.num); !slices.Contains(via, own) {
		via = append(slices.Clip(via), own)
	}
	origin := &object.Origin{VersionID: v.VersionID, ModTime: v.ModTime, ETag: v.ETag, Lock: v.Lock,
		Replica: &object.Replica{Seq: v.Seq, Stamps: v.State.Stamps, Via: via}}
	return "", l.call(ctx, t, func(ctx context.Context, to *server) error {
		b, err := to.store.HeadBucket(ctx, t.Rule.Bucket)
		switch {
		case err != nil:
			return err
		case t.AttributesOnly:
			err = object.ErrReplicaExists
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
		isMissing := errors.Is(err, object.ErrNoSuchKey) || errors.Is(err, object.ErrNoSuchVersion)
		if isMissing && t.AttributesOnly { // As in the real transport, a removed version needs no attributes.
			l.to.w.count("attributes of a removed version")
			return nil
		}
		return err
	}, func() {
		switch p := from.pair; {
		case l.to.num == 2:
			p.atThird[v.VersionID] = true
		case from.num == 0 && l.to.forwards() && !t.AttributesOnly:
			p.atSecond = append(p.atSecond, change{key: t.Key, subject: v.VersionID, at: time.Now()})
			fallthrough
		default:
			from.versionDelivered(v)
		}
	})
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
	if err := l.checkConflict(ctx, t); err != nil {
		return "", err
	}
	err = l.call(ctx, t, func(ctx context.Context, to *server) error {
		_, err := to.store.Put(ctx, t.Rule.Bucket, t.Key, bytes.NewReader(data), object.PutOptions{Size: int64(len(data))})
		return err
	}, func() { l.s.w.site.mirrored(t.Key, int(binary.BigEndian.Uint64(data))) })
	if err == nil {
		t.Written = &object.WrittenCopy{ID: object.NewCopyID(t.Version.ETag, t.Version.Size)}
	}
	return "", err
}

func (l mirrorLink) Delete(ctx context.Context, t *replicate.Transfer) error {
	from := l.s.w.site
	if from.pair.mutation == losesDeletions {
		return nil
	}
	from.pair.mu.Lock()
	number := from.lastDeletion[t.Key]
	from.pair.mu.Unlock()
	if err := l.checkConflict(ctx, t); err != nil {
		return err
	}
	err := l.call(ctx, t, func(ctx context.Context, to *server) error {
		_, err := to.store.Delete(ctx, t.Rule.Bucket, t.Key, object.DeleteOptions{})
		return err
	}, func() { from.mirrored(t.Key, number) })
	if err == nil {
		t.Written = new(object.WrittenCopy)
	}
	return err
}

func (l mirrorLink) Verify(ctx context.Context, t *replicate.Transfer) (difference replicate.Difference, err error) {
	if l.s.w.site.cut.Load() {
		return 0, errLink
	}
	err = l.arrive(ctx, func(ctx context.Context, to *server) error {
		o, err := to.store.Head(ctx, t.Rule.Bucket, t.Key, object.GetOptions{})
		absent := errors.Is(err, object.ErrNoSuchKey)
		if err != nil && !absent {
			return err
		}
		if absent != (t.Version == nil) || !absent && o.Info.ETag != t.Version.ETag {
			difference = replicate.ClientChange
			if len(t.Delayed) >= object.MaxUnresolved || slices.ContainsFunc(t.Delayed, func(sent object.Content) bool {
				return absent && sent == object.Content{} || !absent && sent.ETag == o.Info.ETag
			}) {
				difference = replicate.OtherData
			}
		}
		return nil
	}, func() {})
	return difference, err
}
