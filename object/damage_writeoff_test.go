package object

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
)

// rottenStack returns a stack in which every shard file appears damaged when it is read.
func rottenStack(t *testing.T, versioning Versioning) *stack {
	s := newStack(t, stackOptions{tune: func(c *Config) { c.Drives = damagedDrives{c.Drives} }})
	s.bucketFor("bkt", versioning)
	s.replicate("bkt", "to", bucket.ReplicationRule{Deletes: versioning == Unversioned, DeleteMarkers: versioning == Enabled})
	return s
}

func (s *stack) addRepairRow(t *testing.T, a metadata.Address, positions ...uint8) {
	t.Helper()
	g := s.Store.groupOf(a)
	for _, num := range g.Drives {
		d, _ := s.Store.drives.Shards(num)
		errOf(t, d.AddRepair(t.Context(), metadata.RepairRow{Address: a, Partition: g.Partition, Positions: positions}))
	}
}

// All shards appear damaged, so the deletion is pending only if none was read.
func TestDeletionReadsShardsOnlyIfDamageIsKnown(t *testing.T) {
	all := []uint8{0, 1, 2, 3}
	for name, c := range map[string]struct {
		key        string // of the repair row
		part       bool
		positions  []uint8
		versioning Versioning
		withheld   bool
	}{
		"damage":           {key: "k", positions: all, withheld: true},
		"delete marker":    {key: "k", positions: all, withheld: true, versioning: Enabled},
		"damaged part":     {key: "k", positions: all, withheld: true, part: true},
		"a missed write":   {key: "k", positions: all[:1]},
		"the previous key": {key: "j\U0010ffff", positions: all},
		"the next key":     {key: "k\x00", positions: all},
	} {
		t.Run(name, func(t *testing.T) {
			s := rottenStack(t, c.versioning)
			_, err := s.put("bkt", "k", body(1, 300<<10), PutOptions{})
			errOf(t, err)
			s.acknowledge("bkt", ackOf(s.backlog("bkt").Versions[0], Delivered))
			a := s.addressOf("bkt")
			if a.Key = []byte(c.key); c.part {
				a.Kind, a.Upload, a.Part = metadata.KindPart, metadata.UploadID{1}, 1
			}
			s.addRepairRow(t, a, c.positions...)
			_, err = s.Delete(t.Context(), "bkt", "k", DeleteOptions{})
			errOf(t, err)
			k := s.backlog("bkt")
			if pending := len(k.Totals) > 0; pending == c.withheld {
				t.Errorf("the deletion is pending: %v, want %v", pending, !c.withheld)
			}
			if got, want := slices.Contains(k.Withheld, "site/to"), c.withheld; got != want {
				t.Errorf("the deletion is reported as withheld: %v, want %v", got, want)
			}
			_, err = s.put("bkt", "k", []byte("restored"), PutOptions{})
			if errOf(t, err); len(s.backlog("bkt").Withheld) > 0 {
				t.Error("the deletion is still reported after the key was written again")
			}
		})
	}
}

func TestDeletingALostVersionByIDWithholdsLaterDeletions(t *testing.T) {
	for _, older := range []int{0, 2} {
		var lost atomic.Bool
		ctx, s := t.Context(), newStack(t, stackOptions{tune: func(c *Config) {
			c.MayHaveLostData, c.Retired = lost.Load, func(uint16) bool { return lost.Load() }
		}})
		s.bucketFor("bkt", Enabled)
		s.replicate("bkt", "to", bucket.ReplicationRule{DeleteMarkers: true})
		put := func() *string {
			info, err := s.put("bkt", "k", []byte("data"), PutOptions{})
			errOf(t, err)
			s.acknowledge("bkt", ackOf(s.backlog("bkt").Versions[0], Delivered))
			return &info.VersionID
		}
		var ids []*string
		for range older + 1 {
			ids = append(ids, put())
		}
		slices.Reverse(ids)
		// Remove the lost version and the one under it, and then add a delete marker.
		for i, id := range append(ids[:min(len(ids), 2)], nil) {
			lost.Store(i == 0)
			_, err := s.Delete(ctx, "bkt", "k", DeleteOptions{VersionID: id})
			errOf(t, err)
			if k := s.backlog("bkt"); len(k.Totals)+len(k.Checks) > 0 || len(k.Withheld) != 1 {
				t.Errorf("%d older versions, deletion %d: the backlog is %+v, want only a withheld deletion", older, i, k)
			}
		}
		put()
		_, err := s.Delete(ctx, "bkt", "k", DeleteOptions{})
		errOf(t, err)
		if k := s.backlog("bkt"); len(k.Totals) == 0 || len(k.Withheld) > 0 {
			t.Errorf("%d older versions: after a new upload, the backlog is %+v, want a pending deletion", older, k)
		}
	}
}

// noRepairLists rejects Repairs.
type noRepairLists struct {
	Drives
	calls *atomic.Int32
}

func (all noRepairLists) Shards(num uint16) (node.Drive, bool) {
	d, ok := all.Drives.Shards(num)
	return noRepairList{d, all.calls}, ok
}

type noRepairList struct {
	node.Drive
	calls *atomic.Int32
}

func (d noRepairList) Repairs(context.Context, *metadata.Address, int) ([]metadata.RepairRow, error) {
	d.calls.Add(1)
	return nil, errs.E("test", errs.Denied, "not allowed")
}

func TestDeletionReadsShardsIfDamageCannotBeRuledOut(t *testing.T) {
	var calls atomic.Int32
	s := newStack(t, stackOptions{tune: func(c *Config) { c.Drives = noRepairLists{damagedDrives{c.Drives}, &calls} }})
	s.bucketFor("bkt", Unversioned)
	putAndDelete := func() {
		_, err := s.put("bkt", "k", body(1, 300<<10), PutOptions{})
		errOf(t, err)
		_, err = s.Delete(t.Context(), "bkt", "k", DeleteOptions{})
		errOf(t, err)
	}
	if putAndDelete(); calls.Load() != 0 {
		t.Errorf("without replication, the deletion read %d repair lists, want none", calls.Load())
	}
	s.replicate("bkt", "to", bucket.ReplicationRule{Deletes: true})
	if putAndDelete(); len(s.backlog("bkt").Deletion) > 0 {
		t.Error("the deletion is pending, and would remove the only intact copy")
	}
}

func TestWriteOffChangesOnlyItsMark(t *testing.T) {
	ctx, s := t.Context(), rottenStack(t, Enabled)
	info, err := s.put("bkt", "k", body(1, 300<<10), PutOptions{})
	errOf(t, err)
	_, err = s.Modify(ctx, "bkt", "k", nil, func(v *metadata.Version) error {
		v.RetainMode, v.RetainUntil = 2, time.Now().Add(24*time.Hour).Unix()
		return nil
	})
	errOf(t, err)
	s.acknowledge("bkt", ackOf(s.backlog("bkt").Versions[0], Delivered))
	before := s.stateOfKey(t, "bkt").Current
	b, _ := s.control.Bucket("bkt")
	err = NewLosses(s.Store).WriteOff(ctx, b, LostItem{Key: "k", VersionID: info.VersionID, Data: before.Data.ID})
	after := *s.stateOfKey(t, "bkt").Current
	if errOf(t, err); !after.IsWrittenOff() {
		t.Fatal("the version is not written off")
	}
	other := after
	if other.Data = (&metadata.Data{ID: erasure.DataID{1}}); other.IsWrittenOff() {
		t.Error("the write-off also applies to other data")
	}
	if after.WriteOff = nil; string(after.AppendTo(nil)) != string(before.AppendTo(nil)) {
		t.Errorf("the version is %+v, want %+v", after, before)
	}
	if _, err = s.Delete(ctx, "bkt", "k", DeleteOptions{VersionID: &info.VersionID}); !errs.Is(err, errs.Denied) {
		t.Errorf("deleting the locked version: got %v, want a denial", err)
	}
	_, err = s.Delete(ctx, "bkt", "k", DeleteOptions{})
	if errOf(t, err); len(s.backlog("bkt").Totals) > 0 {
		t.Errorf("%+v is pending, want neither the write-off nor the delete marker", s.backlog("bkt"))
	}
}

func TestUploadCannotBeCompletedWithAWrittenOffPart(t *testing.T) {
	ctx, s := t.Context(), newStack(t, stackOptions{tune: func(c *Config) { c.Retired = func(uint16) bool { return true } }})
	s.bucketFor("bkt", Unversioned)
	id, list := s.openUpload(t, "bkt")
	b, _ := s.control.Bucket("bkt")
	losses, item := NewLosses(s.Store), LostItem{Key: "k", UploadID: id, Part: 1}
	_, part, err := losses.resolve(ctx, "test", newKeyLocation(s.control.Layout(), b, []byte("k")), item)
	errOf(t, err)
	item.Data = part.Data.ID
	errOf(t, losses.WriteOff(ctx, b, item))
	if _, err := s.CompleteUpload(ctx, "bkt", "k", id, list, CompleteOptions{}); !errors.Is(err, ErrInvalidPart) {
		t.Errorf("got %v, want InvalidPart", err)
	}
}
