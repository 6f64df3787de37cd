package server

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/internal/faultfs"
	"github.com/ostraka/ostraka/internal/vfsx"
)

var (
	damageRounds = flag.Int("damage.rounds", 0,
		"how often TestRandomDamageOfADrive damages each kind of file in each way; if 0, it damages one random file")
	damageKind = flag.String("damage.kind", "", "a regular expression that selects the kinds of file that it damages")
)

// These are the ways in which TestRandomDamageOfADrive damages a file.
const (
	flippedBit = "a flipped bit"
	badSector  = "an unreadable sector"
)

// TestRandomDamageOfADrive flips a bit or makes a sector unreadable in any kind of file of a drive. With
// parity, nothing may be lost, and full redundancy must return without an operator. Without parity, one
// command must bring the store back, and every unreadable object must be covered by a reported loss.
func TestRandomDamageOfADrive(t *testing.T) {
	for _, c := range []struct {
		drives  int
		profile string
	}{{1, "1+0"}, {3, "2+1"}, {4, "2+2"}} {
		for _, separateMetadata := range metadataPlacements() {
			runInVirtualTime(t, fmt.Sprint(c.profile, " metadata directories ", separateMetadata), func(t *testing.T) {
				sectors := withBadSectors(t)
				damageRandomly(newDamagedStore(t, c.drives, c.profile, separateMetadata), sectors)
			})
		}
	}
}

func damageRandomly(x *damagedStore, sectors *faultfs.Sectors) {
	restore := x.snapshot()
	drive := x.rng.IntN(len(x.cfg.Drives))
	files := x.filesByKind(drive)
	kinds := slices.Sorted(maps.Keys(files))
	wantKinds := []string{"N.sst", "N.blob", "N.log", "MANIFEST-N", "OPTIONS-N", "shard file", "ostraka.json", "ostraka.sums"}
	hasHoles, err := vfsx.CanPunch(vfs.Default, x.cfg.Drives[drive])
	if err != nil {
		x.Fatal(err)
	}
	if hasHoles { // Otherwise, as on macOS, the drive writes no packs.
		wantKinds = append(wantKinds, "N.pack")
	}
	for _, kind := range wantKinds {
		if files[kind] == nil {
			x.Fatalf("the drive has the kinds of file %q, want also %s", kinds, kind)
		}
	}
	selected := regexp.MustCompile(*damageKind)
	if kinds = slices.DeleteFunc(kinds, func(kind string) bool { return !selected.MatchString(kind) }); len(kinds) == 0 {
		x.Fatalf("no kind of file matches %s", selected)
	}
	ways := []string{flippedBit, badSector}
	if *damageRounds == 0 {
		kinds = []string{kinds[x.rng.IntN(len(kinds))]}
		ways = []string{ways[x.rng.IntN(len(ways))]}
	}

	for _, kind := range kinds {
		for _, way := range ways {
			var losses []int
			for range max(*damageRounds, 1) {
				restore()
				sectors.Clear()
				x.damage(files[kind][x.rng.IntN(len(files[kind]))], way, sectors)
				if len(x.cfg.Drives) == 1 {
					losses = append(losses, x.checkWithoutParity())
				} else {
					losses = append(losses, x.checkWithParity(drive))
				}
			}
			slices.Sort(losses)
			x.Logf("%s, %s: of %d objects, the median lost is %d, and the most %d", kind, way, len(x.objects), losses[len(losses)/2], slices.Max(losses))
		}
	}
}

// bufferedFS makes the probe for direct I/O fail, because direct I/O would bypass the file system.
type bufferedFS struct{ vfs.FS }

func (f bufferedFS) PathJoin(elem ...string) string {
	if slices.Contains(elem, "probe"+vfsx.TempSuffix) {
		return ""
	}
	return f.FS.PathJoin(elem...)
}

// withBadSectors replaces the default file system until the end of the test, which must not be parallel.
func withBadSectors(t *testing.T) *faultfs.Sectors {
	sectors := new(faultfs.Sectors)
	original := vfs.Default
	vfs.Default = bufferedFS{sectors.Wrap(original)}
	t.Cleanup(func() { vfs.Default = original })
	return sectors
}

// snapshot returns a function that gives all directories of the stopped server their current contents.
func (x *damagedStore) snapshot() (restore func()) {
	type entry struct {
		path     string
		mode     fs.FileMode
		contents []byte
	}
	roots := slices.Concat(x.cfg.Drives, x.cfg.MetadataDirs)
	var entries []entry
	for _, root := range roots {
		mustSucceed(x.T, filepath.Walk(root, func(path string, info fs.FileInfo, err error) error {
			if err != nil {
				return err
			}
			e := entry{path: path, mode: info.Mode()}
			if !info.IsDir() {
				e.contents, err = os.ReadFile(path)
			}
			entries = append(entries, e)
			return err
		}))
	}

	isFresh := true
	return func() {
		if isFresh {
			isFresh = false
			return
		}
		for _, root := range roots {
			mustSucceed(x.T, os.RemoveAll(root))
		}
		for _, e := range entries {
			if e.mode.IsDir() {
				mustSucceed(x.T, os.Mkdir(e.path, e.mode.Perm()))
			} else {
				mustSucceed(x.T, os.WriteFile(e.path, e.contents, e.mode.Perm()))
			}
		}
	}
}

var fileNumber = regexp.MustCompile(`[0-9a-f]{6,}`)

// filesByKind groups the files of a drive by their names without numbers. It omits those without data.
func (x *damagedStore) filesByKind(drive int) map[string][]string {
	files := map[string][]string{}
	for _, path := range x.files(drive) {
		kind := fileNumber.ReplaceAllString(filepath.Base(path), "N")
		if filepath.Base(filepath.Dir(filepath.Dir(path))) == "shards" {
			kind = "shard file"
		}
		if x.usedLength(path) > 0 {
			files[kind] = append(files[kind], path)
		}
	}
	return files
}

// usedLength returns the length of a file without the space that is only preallocated.
func (x *damagedStore) usedLength(path string) int {
	b, err := os.ReadFile(path)
	mustSucceed(x.T, err)
	return len(bytes.TrimRight(b, "\x00"))
}

func (x *damagedStore) damage(path, way string, sectors *faultfs.Sectors) {
	at := x.rng.IntN(x.usedLength(path))
	x.Logf("%s gets %s at %d", path, way, at)
	if way == flippedBit {
		x.change(path, func(b []byte) { b[at] ^= 1 << x.rng.IntN(8) })
		return
	}
	// The sector also loses its contents, because package os reads some files.
	sectors.Spoil(path, int64(at))
	start := at - at%faultfs.SectorSize
	x.change(path, func(b []byte) { clear(b[start:min(start+faultfs.SectorSize, len(b))]) })
}

// checkWithParity waits for full redundancy, and proves it by reading all objects without as many other
// drives as the profile tolerates. It returns the number of lost objects.
func (x *damagedStore) checkWithParity(damaged int) int {
	s := x.open()
	x.scrub(s)
	time.Sleep(15 * time.Second) // Healing reads the queued repairs every ten seconds.
	x.awaitRedundancy(s)
	parity := int(s.layout().Profile().Parity)
	mustClose(x.T, s.stack)

	for i := range parity {
		other := x.cfg.Drives[(damaged+1+i)%len(x.cfg.Drives)]
		mustSucceed(x.T, os.RemoveAll(other))
	}
	s = x.open()
	defer mustClose(x.T, s.stack)
	bad := x.unreadable(s, "reader")
	if len(bad) > 0 {
		x.Errorf("the objects %v are unreadable", bad)
	}
	return len(bad)
}

// checkWithoutParity repairs the drive if that is necessary, and returns the number of lost objects.
func (x *damagedStore) checkWithoutParity() int {
	result, plan, err := x.repair(x.cfg.Drives, nil)
	mustSucceed(x.T, err)
	s := x.open()
	defer mustClose(x.T, s.stack)
	x.scrub(s)
	user := "reader"
	if strings.Contains(plan, "WARNING: the control plane") {
		user = "root"
	}
	bad := x.unreadable(s, user)
	s.want(200, user, "PUT", "/data/new", "new")

	listed := x.listLost(s, true)
	mayHaveLostRecords := result.Loss != 0 && strings.Contains(plan, "it may have lost the records of")
	for _, path := range bad {
		isListed := slices.ContainsFunc(listed, func(e adminapi.LostEntry) bool { return "/data/"+e.Key == path && e.State != "uncertain" })
		if !isListed && !mayHaveLostRecords {
			x.Errorf("%s is unreadable, but is not among the lost objects %v; the plan was:\n%s", path, listed, plan)
		}
	}
	return len(bad)
}

func (x *damagedStore) listLost(s replicationSite, verify bool) (entries []adminapi.LostEntry) {
	for cursor, more := "", true; more; more = cursor != "" {
		var page adminapi.LostPage
		body := s.want(200, "root", "GET", fmt.Sprintf("%slost?verify=%v&cursor=%s", adminapi.BasePath, verify, cursor), "")
		mustSucceed(x.T, json.Unmarshal([]byte(body), &page))
		entries = append(entries, page.Entries...)
		cursor = page.Next
	}
	return entries
}
