package metadata

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/placement"
)

// heldDrives is a client's view of a cluster in which only the first drive responds at once.
// Requests reach the other drives after release is closed.
type heldDrives struct {
	*cluster
	release chan struct{}
}

func (h heldDrives) Replica(drive uint16) (Replica, bool) {
	replica, online := h.cluster.Replica(drive)
	if drive == 1 {
		return replica, online
	}
	return heldReplica{replica, h.release}, online
}

type heldReplica struct {
	Replica
	release chan struct{}
}

func (h heldReplica) Read(ctx context.Context, m *ReadRequest) (*ReadReply, error) {
	<-h.release
	return h.Replica.Read(ctx, m)
}

func (h heldReplica) Prepare(ctx context.Context, m *PrepareRequest) (*PrepareReply, error) {
	<-h.release
	return h.Replica.Prepare(ctx, m)
}

func (h heldReplica) Scan(ctx context.Context, m *ScanRequest) (*ScanReply, error) {
	<-h.release
	return h.Replica.Scan(ctx, m)
}

const racedKey = "photos/cat.jpg"

// racedRequests are the requests that take a key's state from a quorum. Each reports whether it has
// found racedKey.
var racedRequests = map[string]func(*cluster, *Client) (found bool, err error){
	"read": func(c *cluster, cl *Client) (bool, error) {
		v, err := cl.Read(c.t.Context(), c.group(racedKey), addr(racedKey), ReadOptions{})
		return err == nil && etagOf(v) != "", err
	},
	"listing": func(c *cluster, cl *Client) (bool, error) {
		return listsAnything(c, cl, ScanOptions{})
	},
	"listing of prefixes": func(c *cluster, cl *Client) (bool, error) {
		return listsAnything(c, cl, ScanOptions{Delimiter: []byte("/"), SkipDeleted: true})
	},
	"round of a repair": func(c *cluster, cl *Client) (bool, error) {
		g := c.group(racedKey)
		a := addr(racedKey)
		v, err := cl.resolve(c.t.Context(), &g, &a, &ReadOptions{}, Ballot{})
		return err == nil && etagOf(v) != "", err
	},
	"write": func(c *cluster, cl *Client) (bool, error) {
		return keepsObject(c, cl.Update)
	},
	"batched write": func(c *cluster, cl *Client) (bool, error) {
		return keepsObject(c, cl.Together(1)[0].Update)
	},
}

// listsAnything lists the bucket from a cover that includes the first drive.
func listsAnything(c *cluster, cl *Client, o ScanOptions) (bool, error) {
	for salt := range uint64(len(c.drives)) {
		cover, err := c.now().Cover(salt)
		if err != nil {
			return false, err
		}
		if slices.Contains(cover.Drives(), 1) {
			o.Kind = KindObject
			o.Bucket = 7
			o.Limit = 10
			page, err := cl.Scan(c.t.Context(), cover, o)
			return len(page.Items) > 0, err
		}
	}
	return false, errs.E("test", errs.Internal, "no cover includes the first drive")
}

// keepsObject writes the current version again, as a change of tags does.
func keepsObject(c *cluster, update func(context.Context, placement.Group, Address, Operation) (*View, error)) (bool, error) {
	keep := func(base *State, _ []Version) (*Change, error) {
		if base == nil || base.Current == nil {
			return nil, errs.E("test", errs.NotFound, "no such key")
		}
		return &Change{Current: base.Current, NextSeq: base.NextSeq}, nil
	}
	_, err := update(c.t.Context(), c.group(racedKey), addr(racedKey), Operation{ID: 1000, Apply: keep})
	if errs.Is(err, errs.NotFound) {
		return false, nil
	}
	return err == nil, err
}

// forEachRacedRequest runs test for each request, with each profile that lets a drive miss a write.
func forEachRacedRequest(t *testing.T, test func(t *testing.T, c *cluster, request func(*cluster, *Client) (bool, error))) {
	for _, profile := range []erasure.Profile{{Data: 2, Parity: 1}, {Data: 2, Parity: 2}, {Data: 4, Parity: 2}, {Data: 6, Parity: 4}} {
		for name, request := range racedRequests {
			t.Run(fmt.Sprintf("%v/%s", profile, name), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					test(t, newCluster(t, int(profile.Data+profile.Parity), profile, 0), request)
				})
			})
		}
	}
}

// removeAndDrop deletes a key and drops its tombstone, which raises the floor of every drive.
func removeAndDrop(t *testing.T, c *cluster, cl *Client, key string) {
	t.Helper()
	must(t, c.remove(t.Context(), cl, key))
	time.Sleep(time.Second)
	repairAndDrop(t, c, cl, key)
}

func repairAndDrop(t *testing.T, c *cluster, cl *Client, key string) {
	t.Helper()
	must(t, cl.Resync(t.Context(), c.group(key), addr(key), nil))
	time.Sleep(100 * time.Millisecond)
	if dropped, err := cl.Drop(t.Context(), c.group(key), addr(key)); !dropped || err != nil {
		t.Fatalf("dropping the tombstone of %s: got %v, %v, want true", key, dropped, err)
	}
}

// The first drive has missed a deletion, and sends its old row. Healing then repairs that drive and
// drops the tombstone, and only then do the other drives respond. No reply shows the deletion.
func TestRequestDoesNotFindAKeyWhoseTombstoneIsDroppedBetweenItsReplies(t *testing.T) {
	forEachRacedRequest(t, func(t *testing.T, c *cluster, request func(*cluster, *Client) (bool, error)) {
		healer := c.client()
		_, err := c.put(t.Context(), healer, racedKey, "old")
		must(t, err)
		time.Sleep(time.Second)
		c.set(0, func(d *testDrive) { d.gone = true })
		must(t, c.remove(t.Context(), healer, racedKey))
		time.Sleep(time.Second)
		c.set(0, func(d *testDrive) { d.gone = false })

		held := heldDrives{c, make(chan struct{})}
		late := NewClient(ClientConfig{Replicas: held})
		done := make(chan struct{})
		go func() {
			defer close(done)
			if found, err := request(c, late); found || err != nil {
				t.Errorf("got found=%v and error %v, want no key", found, err)
			}
		}()
		time.Sleep(2 * time.Second) // A read has queried all drives by now.
		repairAndDrop(t, c, healer, racedKey)
		close(held.release)
		<-done

		must(t, late.Close(t.Context()))
		if etag := etagOf(c.read(healer, racedKey)); etag != "" {
			t.Errorf("the deleted object %q has come back", etag)
		}
		must(t, healer.Close(t.Context()))
	})
}

// Drives that have missed a write, and have dropped the tombstone of another key, send the same
// replies as if they had dropped that of this key. The object must remain available.
func TestRequestFindsAKeyThatDrivesWithAHigherFloorHaveMissed(t *testing.T) {
	forEachRacedRequest(t, func(t *testing.T, c *cluster, request func(*cluster, *Client) (bool, error)) {
		cl := c.client()
		missWriteAndRaiseFloor(t, c, cl)
		q := c.group(racedKey).Quorum
		for i := q.W; i < q.N; i++ {
			c.set(i, func(d *testDrive) { d.gone = true })
		}
		if found, err := request(c, cl); !found || err != nil {
			t.Errorf("got found=%v and error %v, want the key", found, err)
		}
		must(t, cl.Close(t.Context()))
	})
}

// With 2+2, two drives are a read quorum, but too few for a round.
func TestDoubtfulReadNeedsNoWriteQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 4, erasure.Profile{Data: 2, Parity: 2}, 0)
		cl := c.client()
		missWriteAndRaiseFloor(t, c, cl)
		c.set(2, func(d *testDrive) { d.gone = true })
		c.set(3, func(d *testDrive) { d.gone = true })
		for _, name := range []string{"read", "listing", "listing of prefixes"} {
			if found, err := racedRequests[name](c, cl); !found || err != nil {
				t.Errorf("%s: got found=%v and error %v, want the key", name, found, err)
			}
		}
		must(t, cl.Close(t.Context()))
	})
}

// missWriteAndRaiseFloor writes racedKey without the first drives, as many as a write tolerates. It
// then raises the floor of all drives above that write.
func missWriteAndRaiseFloor(t *testing.T, c *cluster, cl *Client) {
	t.Helper()
	q := c.group(racedKey).Quorum
	for i := range q.N - q.W {
		c.set(i, func(d *testDrive) { d.gone = true })
	}
	_, err := c.put(t.Context(), cl, racedKey, "kept")
	must(t, err)
	time.Sleep(time.Second)
	for i := range q.N - q.W {
		c.set(i, func(d *testDrive) { d.gone = false })
	}
	removeAndDrop(t, c, cl, "other")
}

// A doubtful read must not wait for the key's lock. A batch of updates holds the locks of its keys
// while its other updates read, so two batches could deadlock.
func TestDoubtfulReadDoesNotWaitForTheLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, erasure.Profile{Data: 2, Parity: 1}, 0)
		cl := c.client()
		missWriteAndRaiseFloor(t, c, cl)
		c.set(2, func(d *testDrive) { d.gone = true })
		lock, err := cl.keys.lock(t.Context(), string(headKey(new(addr(racedKey)))))
		must(t, err)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if v, err := cl.Read(ctx, c.group(racedKey), addr(racedKey), ReadOptions{}); err != nil || etagOf(v) != "kept" {
			t.Errorf("got %+v and error %v, want the object", v, err)
		}
		lock.unlock()
		must(t, cl.Close(t.Context()))
	})
}

func TestSecondReadConfirmsOnlyTheSameState(t *testing.T) {
	doubtful := func(id uint64) topRow {
		return topRow{row: &Row{State: State{ID: Ballot{Counter: id}}}, chosen: true, doubtful: true}
	}
	second := doubtful(20)
	if second.isResult(topRow{}) || second.isResult(doubtful(10)) || !second.isResult(doubtful(20)) {
		t.Error("a doubtful row must be a result exactly if the earlier read has found its state")
	}
}

// A deletion can be chosen after a doubtful round, and be dropped during the next one.
func TestRoundStaysInDoubtWhileTheFloorPassesItsPreviousBallot(t *testing.T) {
	old := Ballot{Counter: 10}
	row := &Row{Ballot: old, Decided: true, State: State{ID: old, Current: &Version{Kind: VersionObject}}}
	p := newProposer(placement.Quorum{N: 3, W: 2, R: 2}, KindObject, nil, mutations{})
	for _, round := range []struct {
		ballot, floor uint64
		want          step
	}{
		{ballot: 30, floor: 20, want: stepRetry},
		{ballot: 50, floor: 40, want: stepRetry},
		{ballot: 60, floor: 40, want: stepAccept},
	} {
		p.begin(Ballot{Counter: round.ballot})
		p.promise(0, &PrepareReply{Promised: true, Row: row}, nil)
		if got := p.promise(1, &PrepareReply{Promised: true, Floor: Ballot{Counter: round.floor}}, nil); got != round.want {
			t.Fatalf("round %d with floor %d: got step %d, want %d", round.ballot, round.floor, got, round.want)
		}
	}
}

// A new member has no rows, so all rows of a cover with that member are doubtful. The listing must
// turn to the other drives instead of reading each key. If those fail, it must still finish.
func TestListingWithAnEmptyMemberReadsFewKeys(t *testing.T) {
	faults := map[string]func(d *testDrive){
		"none":    nil,
		"hung":    func(d *testDrive) { d.hang = true },
		"offline": func(d *testDrive) { d.gone = true },
	}
	options := map[string]ScanOptions{
		"keys":         {},
		"prefixes":     {Delimiter: []byte("/")},
		"skip deleted": {SkipDeleted: true},
		"callback":     {SkipDeleted: true, Each: func(*ScanItem) {}},
	}
	for faultName, fault := range faults {
		for optionsName, o := range options {
			t.Run(faultName+"/"+optionsName, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { listWithAnEmptyMember(t, fault, o) })
			})
		}
	}
}

// listWithAnEmptyMember lists from drives 1 and 2, of which the first is empty. If fault is not nil,
// it affects the other two drives.
func listWithAnEmptyMember(t *testing.T, fault func(*testDrive), o ScanOptions) {
	c := newCluster(t, 4, erasure.Profile{Data: 2, Parity: 2}, 2)
	writer := c.client()
	c.set(0, func(d *testDrive) { d.gone = true })
	live := map[string]bool{}
	for i := range 300 {
		key := fmt.Sprintf("album-%03d/%d.jpg", i/2, i%2)
		_, err := c.put(t.Context(), writer, key, "v")
		must(t, err)
		if live[key] = i%7 > 0; !live[key] {
			must(t, c.remove(t.Context(), writer, key))
		}
	}
	time.Sleep(time.Second)
	must(t, writer.Close(t.Context()))
	c.set(0, func(d *testDrive) { d.gone = false })
	if fault != nil {
		c.set(2, fault)
		c.set(3, fault)
	}

	var reads atomic.Int64
	reader := NewClient(ClientConfig{Replicas: intercepted{c, func(_ uint16, m any) {
		if _, ok := m.(*ReadRequest); ok {
			reads.Add(1)
		}
	}}})
	cover, err := c.now().Cover(0)
	must(t, err)
	if !slices.Equal(cover.Drives(), []uint16{1, 2}) {
		t.Fatalf("the cover has the drives %v, want 1 and 2", cover.Drives())
	}
	var got []string
	o.Kind = KindObject
	o.Bucket = 7
	o.Limit = 1000
	if o.Each != nil {
		o.Each = func(item *ScanItem) { got = append(got, nameOf(item)) }
	}
	began := time.Now()
	page, err := reader.Scan(t.Context(), cover, o)
	took := time.Since(began)
	must(t, err)
	must(t, reader.Close(t.Context()))
	for i := range page.Items {
		got = append(got, nameOf(&page.Items[i]))
	}

	if want := naiveList(live, o); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if took > hungWaitLimit {
		t.Errorf("the listing waited %v", took)
	}
	if most := int64(maxDoubts * len(c.drives)); fault == nil && reads.Load() > most {
		t.Errorf("the listing sent %d reads, want at most %d", reads.Load(), most)
	}
}
