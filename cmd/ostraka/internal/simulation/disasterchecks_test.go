//go:build linux || darwin

package simulation

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/recovery/salvage"
)

// readResult is the outcome of reading a version. The ETag is empty if the version does not exist.
type readResult struct {
	etag string
	err  error
}

// readAll reads each of x.versions concurrently, so that timeouts do not add up.
func (x *disaster) readAll() []readResult { return x.readAllThrough(x.anyMachine) }

// readAllThrough is like readAll, and calls machine to select the server for each read.
func (x *disaster) readAllThrough(machine func() *simMachine) []readResult {
	results := make([]readResult, len(x.versions))
	var reading sync.WaitGroup
	for i, v := range x.versions {
		m, path := machine(), v.bucket+"/"+v.key
		if v.id != "" {
			path += "?versionId=" + v.id
		}
		reading.Go(func() {
			response, data, err := x.request(m, http.MethodGet, path, nil)
			if results[i].err = err; err == nil && response.StatusCode == http.StatusOK {
				if results[i].etag = etagOf(data); !x.written[results[i].etag] {
					x.failf("%v has data that was never written", v)
				}
			}
		})
	}
	reading.Wait()
	return results
}

// checkSafety checks the safety decision for every online drive. Corruption may go unnoticed only in
// objects that do not await repair on a remaining drive.
//
//   - healed is the inventory before the last writes, when no object needed repair.
//   - failed is the inventory of the disks that have failed since those writes. Their shards do not
//     count as missed writes, because a failure does not put an object on a repair list.
//   - absent is the disk that may have missed those writes.
func (x *disaster) checkSafety(healed, failed inventory, absent *simDisk) {
	var safe []*simDisk
	for _, d := range x.disks {
		if !d.online() {
			continue
		}
		if code, _, _ := x.command(d.machine, "admin", "drive", "quarantine", fmt.Sprint(d.num), "--dry-run"); code != 0 {
			x.count("unsafe")
		} else {
			x.count("safe")
			safe = append(safe, d)
		}
	}
	if len(safe) == 0 {
		return
	}
	online := x.takeInventory().only(x.disks, (*simDisk).online)
	written := maps.Clone(online)
	maps.Copy(written, failed)
	for _, d := range safe {
		rest := online.only(x.disks, func(other *simDisk) bool { return other != d })
		_, absentRemains := rest[absent.num]
		for _, v := range x.versions {
			if !online.canRecover(v) {
				continue
			}
			data, _ := online.record(v)
			awaitsRepair := x.rotKnown ||
				!healed.hasRecord(v) && written.fewestShards(data, false) < data.Profile.N() && (data.Chunks() > 1 || absentRemains)
			if !rest.hasRecord(v) || rest.fewestShards(data, awaitsRepair) < int(data.Profile.Data) {
				x.failf("losing drive %d is reported as safe, but loses %v (shards: %s)", d.num, v, online.describeShards(data))
			}
		}
	}
}

// checkReads checks that, until a loss is accepted, each read returns the acknowledged value or
// fails, and that the status is not healthy after a read has failed.
func (x *disaster) checkReads() {
	var unreadable *simVersion
	for i, r := range x.readAll() {
		if v := x.versions[i]; r.err != nil {
			unreadable = v
		} else if r.etag != v.etag {
			x.failf("%v has ETag %q, and no loss has been accepted", v, r.etag)
		}
	}
	time.Sleep(3 * time.Second) // The nodes exchange their status.
	if m := x.anyMachine(); unreadable != nil && m.running() && x.health(m).Heal == "healthy" {
		x.failf("%s reports that the store is healthy, but reading %v has failed", m.name, unreadable)
	}
}

func (x *disaster) health(m *simMachine) (info adminapi.Info) {
	_, stdout, _ := x.command(m, "admin", "info", "--json")
	_ = json.Unmarshal([]byte(stdout), &info) // A server that is still starting has no status.
	return info
}

// checkHealthy checks that every server reports a healthy and writable store, without further action.
func (x *disaster) checkHealthy() {
	for _, m := range x.machines {
		if m.off || x.failed() {
			continue
		}
		info := x.health(m)
		for end := time.Now().Add(2 * time.Minute); info.Heal == "working" && time.Now().Before(end); info = x.health(m) {
			time.Sleep(consultWait) // The doctor may have queried another node.
		}
		if info.Heal != "healthy" || !info.Redundancy.Writable {
			x.failf("the doctor is satisfied, but %s reports %q %q: %v", m.name, info.Heal, info.HealWhy, info.Redundancy)
		}
	}
}

// checkRollback checks that a standalone server does not use a disk that was restored from a
// snapshot. A cluster may need a leader to find out.
func (x *disaster) checkRollback(d *simDisk) {
	if x.clustered || !d.dead || d.at != d.path {
		return
	}
	var list adminapi.DriveList
	x.admin(d.machine, &list, "drive", "list")
	inService := func(s adminapi.DriveStatus) bool {
		return s.Path == d.path && (s.State == "online" || s.State == "full")
	}
	if slices.ContainsFunc(list.Drives, inService) {
		x.failf("drive %d is in service after a rollback", d.num)
	}
}

// readSalvaged checks the output of salvage. It returns the ETags of the files in dir, and the lines
// of the lost versions.
func (x *disaster) readSalvaged(report, dir string) (etags map[string]bool, lost []string) {
	etags = map[string]bool{}
	for text := range strings.Lines(report) {
		var line salvage.Line
		check(json.Unmarshal([]byte(text), &line))
		if line.Status == salvage.Lost {
			lost = append(lost, text)
		} else if line.Path != "" && line.Bucket != lastingBucket {
			etag := etagOf(must(os.ReadFile(filepath.Join(dir, line.Path))))
			etags[etag] = true
			if line.Status == salvage.Recovered && !slices.ContainsFunc(x.versions, func(v *simVersion) bool { return v.etag == etag }) {
				x.failf("salvage reports an outdated version of %s as recovered", line.Key)
			}
		}
	}
	return etags, lost
}

// checkSalvage checks that salvage finds every version whose record and k shards are on some disk.
// The operator does not get these files.
func (x *disaster) checkSalvage() {
	dir := filepath.Join(x.root, "checked")
	_, stdout, stderr := x.command(x.machines[0], append([]string{"salvage", "--to", dir}, x.readableDrives()...)...)
	found, _ := x.readSalvaged(stdout, dir)
	for _, v := range x.versions {
		if !found[v.etag] && x.stock.canRecover(v) {
			x.failf("salvage did not recover %v, although its record and enough shards exist: %s", v, stderr)
		}
	}
}

// survivors returns the part of the stock that can return to service.
func (x *disaster) survivors() inventory {
	return x.stock.only(x.disks, func(d *simDisk) bool { return !d.dead })
}

// checkShardsKept checks that orphan collection has kept the shards of versions whose record is only
// on retired disks.
func (x *disaster) checkShardsKept() {
	survivors, now := x.survivors(), inventory(nil)
	for _, v := range x.versions {
		data, _ := x.stock.record(v)
		if data == nil || survivors.hasRecord(v) {
			continue
		}
		if now == nil {
			time.Sleep(2 * simOrphanAge)
			now = x.takeInventory()
		}
		for _, d := range x.disks {
			for id, intact := range survivors[d.num].shards {
				if id.Data == data.ID && intact && !now[d.num].shards[id] {
					x.failf("drive %d has deleted a shard of %v", d.num, v)
					return
				}
			}
		}
	}
}

// checkRecovery checks the store after the operator has followed the doctor. Every version must be
// readable if the disaster was tolerable. Otherwise a version whose record and shards existed must be
// readable or salvaged, and every other one must have been reported.
func (x *disaster) checkRecovery() {
	// The store cannot know of corruption until the data is read.
	if slices.ContainsFunc(x.readAll(), func(r readResult) bool { return r.err != nil }) {
		time.Sleep(15 * time.Second)
		x.followDoctor()
	}
	if x.checkHealthy(); x.failed() {
		return
	}
	_, listed, _ := x.command(x.anyMachine(), "admin", "lost", "list", "--verify")
	survivors := x.survivors()
	for i, r := range x.readAll() {
		v := x.versions[i]
		names := func(line string) bool { return strings.Contains(line, v.key) }
		recorded := survivors.hasRecord(v)
		switch {
		case r.err == nil && r.etag == v.etag:
			if v.etag != "" {
				x.count("version verified")
			}
			continue
		case x.tolerable:
			x.failf("%v has ETag %q (%v) after a tolerable disaster", v, r.etag, r.err)
		case r.err == nil && (recorded || !x.lossAccepted):
			x.failf("%v has ETag %q; its record survived: %v", v, r.etag, recorded)
		case recorded && x.stock.canRecover(v):
			x.failf("%v is unreadable (%v), although its record survived and enough shards exist", v, r.err)
		case r.err != nil && !slices.ContainsFunc(strings.Split(listed, "\n"), func(l string) bool { return names(l) && strings.Contains(l, v.id) }):
			x.failf("%v is unreadable (%v), but is not listed as lost", v, r.err)
		case x.salvaged[v.etag]:
			x.count("version salvaged")
		case x.stock.canRecover(v):
			x.failf("%v was not salvaged, although its record and enough shards exist", v)
		case slices.ContainsFunc(x.reports, names):
			x.count("version reported")
		case r.err == nil && r.etag == "":
			// No surviving record has the version. The accepted plan has warned of that.
			x.count("version lost without a record")
		default:
			x.failf("%v has ETag %q (%v), but was never reported", v, r.etag, r.err)
		}
		if v.bucket == lockedBucket && r.err != nil {
			x.count("locked version lost")
		}
	}
}
