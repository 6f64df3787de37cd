package lost_test

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/upkeep"
	"github.com/ostraka/ostraka/upkeep/lost"
	"github.com/ostraka/ostraka/upkeep/upkeeptest"
)

// copyHook is a drive that calls before ahead of each read of version rows.
type copyHook struct {
	node.Drive
	before func()
}

func (d copyHook) Copy(ctx context.Context, m *metadata.VersionsRequest) (*metadata.VersionsReply, error) {
	d.before()
	return d.Drive.Copy(ctx, m)
}

func TestListFindsVersionThatBecomesCurrent(t *testing.T) {
	w := upkeeptest.New(t, object.Enabled)
	w.Put("k", 175<<10)
	w.Heal()
	for num := range uint16(3) {
		w.Vanish(1+num, "k")
	}
	marker, err := w.Store.Delete(t.Context(), "bkt", "k", object.DeleteOptions{})
	if err != nil {
		t.Fatal(err)
	}
	w.Settle()
	removeMarker := func() {
		if _, err := w.Store.Delete(t.Context(), "bkt", "k", object.DeleteOptions{VersionID: &marker.VersionID}); err != nil {
			t.Error(err)
		}
		w.Settle()
	}
	hooked := map[uint16]node.Drive{}
	for num := uint16(1); num <= 4; num++ {
		d, _ := w.Shards(num)
		hooked[num] = copyHook{d, removeMarker}
	}
	w.Rewire(func(c *upkeep.Config) { c.Drives = w.Patched(hooked) })
	l := lost.Lister{Env: w.Healer.Env, Objects: w.Store.Store, Bucket: w.Control.BucketByID}
	page, err := l.List(t.Context(), lost.Query{})
	isLost := func(e lost.Entry) bool { return e.State == lost.Lost && !e.Deleted }
	if err != nil || !slices.ContainsFunc(page.Entries, isLost) {
		t.Errorf("got %+v and %v, want the lost version", page.Entries, err)
	}
}

func TestListGetsPastADamagedDatabase(t *testing.T) {
	w := upkeeptest.New(t, object.Unversioned)
	w.Put("intact", 100)
	w.Put("k", 175<<10)
	w.Heal()
	for num := range uint16(3) {
		w.Vanish(1+num, "k")
	}
	l := lost.Lister{Env: w.Healer.Env, Objects: w.Store.Store, Bucket: w.Control.BucketByID}

	w.DamageRecord("k", 4)
	page, err := l.List(t.Context(), lost.Query{})
	if err != nil || len(page.Entries) != 1 || page.Entries[0].Key != "k" || page.Entries[0].State != lost.Lost {
		t.Errorf("got %+v and %v, want the lost object", page.Entries, err)
	}

	w.DamageRecord("k", 2, 3, 4)
	if page, err := l.List(t.Context(), lost.Query{}); err == nil {
		t.Errorf("got %+v without a read quorum, want an error", page.Entries)
	}
}

func TestListGetsPastDamagedVersionsAndShardRows(t *testing.T) {
	w := upkeeptest.New(t, object.Enabled)
	w.Put("versioned", 175<<10)
	w.Put("versioned", 175<<10)
	want := []string{"a", "b", "c", "d", "e"}
	for _, key := range want {
		w.Put(key, 175<<10)
	}
	w.Heal()
	damaged := w.DataOf("c")
	for _, key := range want {
		for num := range uint16(4) {
			w.ForgetRecord(1+num, key)
		}
	}
	w.DamageRows(1, damaged)
	l := lost.Lister{Env: w.Healer.Env, Objects: w.Store.Store, Bucket: w.Control.BucketByID, Uncertain: map[uint32]time.Time{}}
	for partition := range l.Layout().Partitions() {
		l.Uncertain[partition] = l.Now().Add(time.Hour)
	}

	var unrecorded []string
	var page lost.Page
	versions := 0
	for i := 0; i == 0 || page.Next != "" && i < 100; i++ {
		var err error
		if page, err = l.List(t.Context(), lost.Query{Cursor: page.Next}); err != nil {
			t.Fatal(err)
		}
		for _, e := range page.Entries {
			if e.State == lost.Unrecorded {
				unrecorded = append(unrecorded, e.Key)
			} else if e.Key == "versioned" {
				versions++
			}
		}
	}
	slices.Sort(unrecorded)
	if !slices.Equal(unrecorded, want) || versions != 2 || !slices.Equal(page.Damaged, []uint16{1}) {
		t.Errorf("got the unrecorded keys %v, %d versions and the damaged drives %v, want %v, 2 and drive 1", unrecorded, versions, page.Damaged, want)
	}
}
