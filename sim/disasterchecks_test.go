package sim

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/server/salvage"
	"github.com/ostraka/ostraka/upkeep/health"
	"github.com/ostraka/ostraka/upkeep/lost"
	"github.com/ostraka/ostraka/upkeep/safety"
)

// latest returns the last acknowledged value of each key.
func (x *disaster) latest() map[string]*value {
	all := map[string]*value{}
	for key, values := range x.written {
		all[key] = values[len(values)-1]
	}
	return all
}

// read returns the MD5 of an object's data, or "" if the key does not exist.
func (x *disaster) read(key string) (string, error) {
	o, err := x.cur.store.Get(x.cur.ctx, plainBucket, key, object.GetOptions{})
	if errors.Is(err, object.ErrNoSuchKey) {
		return "", nil
	} else if err != nil {
		return "", err
	}
	defer o.Close()
	var data bytes.Buffer
	if _, err := o.WriteTo(&data); err != nil {
		return "", err
	}
	etag := etagOf(data.Bytes())
	if !slices.ContainsFunc(x.written[key], func(v *value) bool { return v.etag == etag }) {
		x.failf("%s has data that was never written to it", key)
	}
	return etag, nil
}

// checkSafety checks the safety decision for every drive and every pair of drives. Corruption may go
// unnoticed only in objects that do not await repair on a remaining drive.
func (x *disaster) checkSafety(healed, online inventory) {
	for i, a := range x.drives {
		for _, b := range x.drives[i:] {
			drives := slices.Compact([]uint16{a.num, b.num})
			if safety.Decide(x.cur.engine.SafetyFacts(x.cur.ctx, drives), drives, safety.Permanent).Answer != safety.Safe {
				x.count("unsafe")
				continue
			}
			x.count("safe")
			rest := online.without(drives...)
			for key, v := range x.latest() {
				d := x.data[v.etag]
				if v.etag == "" || !online.canDecode(d) {
					continue
				}
				awaitsRepair := x.rotKnown || !healed.hasRecord(key, v.etag) && online.fewestShards(d, false) < d.Profile.N() &&
					(d.Chunks() > 1 || x.lacksShard(rest, key, d))
				if !rest.hasRecord(key, v.etag) || rest.fewestShards(d, awaitsRepair) < int(d.Profile.Data) {
					x.failf("losing drives %v is reported as safe, but loses %s", drives, key)
				}
			}
		}
	}
}

// lacksShard reports whether one of the given drives is missing its shard of the first chunk of d.
func (x *disaster) lacksShard(drives inventory, key string, d metadata.Data) bool {
	l := x.cur.control.Layout()
	b, _ := x.cur.control.Bucket(plainBucket)
	g := l.Group(l.PartitionOf(b.ID, []byte(key)))
	for index, place := range g.Places(d.Profile, d.Width, d.ID) {
		if h, ok := drives[g.Drives[place]]; ok && !h.shards[erasure.ShardID{Data: d.ID, Index: uint8(index)}] {
			return true
		}
	}
	return false
}

// checkStatus checks that, until a loss is accepted, each read returns the acknowledged value or
// fails, and that the status is not healthy if one fails.
func (x *disaster) checkStatus() {
	healthy := x.cur.engine.Healer.Status().State == health.StateHealthy
	for key, v := range x.latest() {
		if got, err := x.read(key); err != nil && healthy {
			x.failf("the status is healthy, but reading %s fails: %v", key, err)
		} else if err == nil && got != v.etag {
			x.failf("%s has ETag %q, want %q, and no loss has been accepted", key, got, v.etag)
		}
	}
}

// checkSalvage checks that salvage finds every version whose record and k shards are on some disk.
func (x *disaster) checkSalvage() {
	dir := must(os.MkdirTemp("", "disaster-"))
	defer os.RemoveAll(dir)
	var paths []string
	for _, d := range x.drives {
		if _, exists := x.stock[d.num]; exists {
			paths = append(paths, dir+d.dir)
			must(vfs.Clone(cmp.Or(x.oldDisks[d], d.cur.fs), vfs.Default, d.dir, dir+d.dir))
		}
	}
	target := must(salvage.OpenDirectory(dir+"/out", paths))
	defer target.Close()
	found, latest := map[string]bool{}, x.latest()
	_, err := salvage.Run(context.Background(), salvage.Options{Drives: paths, Target: target, Warn: func(string) {},
		Report: func(l *salvage.Line) error {
			if l.Path == "" {
				return nil
			}
			data, err := os.ReadFile(filepath.Join(dir, "out", l.Path))
			if etagOf(data) == latest[l.Key].etag {
				found[l.Key] = true
			} else if l.Status == salvage.Recovered {
				x.failf("salvage reports an outdated version of %s as recovered", l.Key)
			}
			return err
		}})
	x.ok("salvage", err)
	for key, v := range latest {
		if v.etag != "" && !found[key] && x.stock.hasRecord(key, v.etag) && x.stock.canDecode(x.data[v.etag]) {
			x.failf("salvage did not recover %s, although its record and enough shards exist", key)
		}
	}
}

// checkLostList checks that every unreadable or outdated object is listed.
func (x *disaster) checkLostList() {
	listed := map[string]bool{}
	for q := (lost.Query{Verify: true}); ; {
		page, err := x.losses().List(x.cur.ctx, q)
		for _, e := range page.Entries {
			listed[e.Key] = true
		}
		if q.Cursor = page.Next; !x.ok("listing the lost objects", err) || page.Next == "" {
			break
		}
	}
	healthy := x.cur.engine.Healer.Status().State == health.StateHealthy
	for key, v := range x.latest() {
		switch got, err := x.read(key); {
		case err != nil && healthy:
			x.failf("the status is healthy after the rebuild, but reading %s fails: %v", key, err)
		case (err != nil || got != v.etag && got != "") && !listed[key]:
			x.failf("%s has ETag %q (%v) instead of %q, but is not listed as affected", key, got, err, v.etag)
		}
	}
}

// checkShardsKept checks that orphan collection keeps the shards of versions whose record was lost.
func (x *disaster) checkShardsKept() {
	x.retry("collecting orphans", func(ctx context.Context) error {
		_, err := x.cur.engine.Healer.Orphans(ctx, time.Second)
		return err
	})
	now := x.takeInventory()
	for num, h := range x.stock.without(x.olds...) {
		for key, v := range x.latest() {
			for id := range h.shards {
				if id.Data == x.data[v.etag].ID && !h.rotted && !now[num].shards[id] {
					x.failf("drive %d has deleted a shard of the last version of %s", num, key)
				}
			}
		}
	}
}

// checkObjects checks that a version is readable if a remaining drive had its record, and k shards
// existed on any disks.
func (x *disaster) checkObjects() {
	survivors := x.stock.without(x.olds...)
	for key, v := range x.latest() {
		recorded := survivors.hasRecord(key, v.etag)
		switch got, err := x.read(key); {
		case err == nil && got == v.etag:
			if v.etag != "" { // Deleted keys are checked, but not counted.
				x.verified++
			}
		case !recorded && len(x.cur.raft.State().Losses()) > 0:
			x.count("key reverted")
		case err != nil && v.etag != "" && !x.stock.canDecode(x.data[v.etag]):
			x.count("object lost")
		default:
			x.failf("%s has ETag %q (%v), want %q; its record survived: %v", key, got, err, v.etag, recorded)
		}
	}
}
