package miniovolume

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"io/fs"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/google/uuid"

	"github.com/ostraka/ostraka/feature/remote"
)

// located is a version that a quorum agrees on. It is the Handle of a remote.Version.
type located struct {
	*version
	path   string // of the key's directory
	first  int    // position of the first drive of its erasure set
	inline []span // in xl.meta, for each drive of the set that agrees
	votes  int
}

// resolve reads the key in d from all drives. It returns nil if d is only the parent of other keys.
func (v *Volume) resolve(d *directory, key string) *Item {
	item := &Item{Key: key, Path: d.path, Err: d.err, allocated: make([]int64, len(d.roots))}
	if d.err != nil {
		return item
	}
	lists, failures, found := make([][]*version, len(d.roots)), slices.Clone(d.failures), false
	for i, root := range d.roots {
		if root != nil {
			lists[i], item.allocated[i], failures[i] = readMeta(root)
		}
		if sum := fingerprint(lists[i], failures[i]); sum != noMeta && !slices.Contains(item.fingerprints, sum) {
			item.fingerprints = append(item.fingerprints, sum)
		}
		found = found || lists[i] != nil
		for _, x := range lists[i] {
			if x.dataDir != uuid.Nil {
				item.DataDirs = append(item.DataDirs, x.dataDir.String())
			}
		}
	}
	if item.Err = v.checkQuorum(failures); !found && item.Err == nil {
		return nil
	}
	slices.Sort(item.DataDirs)
	item.DataDirs = slices.Compact(item.DataDirs)
	var chosen []*located
	// A hash of the key selects its erasure set. Asking all sets has the same result.
	for first := 0; first < len(lists) && item.Err == nil; first += v.SetSize {
		end := first + v.SetSize
		switch inSet, ok := vote(lists[first:end], failures[first:end], v.healing[first:end]); {
		case !ok:
			item.Err = unreadable("too few drives agree on its metadata", failures[first:end]...)
		case inSet != nil && chosen != nil:
			item.Err = unreadable("it is stored in several erasure sets")
		case inSet != nil:
			chosen = inSet
			for _, x := range chosen {
				x.path, x.first = d.path, first
			}
		}
	}
	if item.Err == nil {
		item.setVersions(chosen)
	}
	return item
}

// readMeta reads the versions in a directory's xl.meta, and returns its allocated size.
func readMeta(root *os.Root) (versions []*version, allocated int64, err error) {
	file, info, err := openFile(root, "xl.meta")
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.EISDIR) {
		return nil, 0, nil
	} else if err != nil {
		return nil, 0, err
	}
	defer file.Close()
	versions, err = decodeMeta(file, info.Size())
	return versions, allocatedSize(info), err
}

func allocatedSize(info fs.FileInfo) int64 {
	if stat, ok := info.Sys().(*syscall.Stat_t); ok {
		return 512 * stat.Blocks
	}
	return info.Size()
}

// vote returns the versions of a key that exist, newest first, given those on each drive of an erasure
// set. ok is false if the drives prove neither the existence nor the deletion of some version.
func vote(lists [][]*version, failures []error, healing []bool) (chosen []*located, ok bool) {
	half := (len(lists) + 1) / 2
	var ids []uuid.UUID
	candidates := map[uuid.UUID][]*located{}
	lacking, reliable := map[uuid.UUID]int{}, 0
	for i := range lists {
		if failures[i] == nil && !healing[i] { // A new drive also lacks versions that were never deleted.
			reliable++
		}
	}
	for i, list := range lists {
		for _, x := range list {
			if candidates[x.id] == nil {
				ids, lacking[x.id] = append(ids, x.id), reliable
			}
			if !healing[i] {
				lacking[x.id]--
			}
			at := slices.IndexFunc(candidates[x.id], func(c *located) bool { return c.identity == x.identity })
			if at < 0 {
				at = len(candidates[x.id])
				candidates[x.id] = append(candidates[x.id], &located{version: x, inline: make([]span, len(lists))})
			}
			c := candidates[x.id][at]
			c.inline[i], c.votes = x.inlineShard, c.votes+1
		}
	}
	for _, id := range ids {
		var best *located
		holders := 0
		for _, c := range candidates[id] {
			if holders += c.votes; c.votes >= max(c.dataShards, half) && (best == nil || c.modTime > best.modTime) {
				best = c
			}
		}
		switch {
		case best != nil && (best.deleteMarker || len(best.distribution) == len(lists)):
			chosen = append(chosen, best)
		case best != nil || lacking[id] < half || lacking[id] <= holders:
			return nil, false
		}
	}
	slices.SortStableFunc(chosen, func(a, b *located) int { return cmp.Compare(b.modTime, a.modTime) })
	return chosen, true
}

// setVersions sets the versions that clients see, or the reason why one is not supported.
func (item *Item) setVersions(chosen []*located) {
	digest := sha256.New()
	for _, x := range chosen {
		if x.isDeleted() {
			continue
		}
		size, err := x.checkSupported()
		if err != nil {
			item.Versions, item.Err = nil, err
			return
		}
		item.Versions = append(item.Versions, remote.Version{
			Key: item.Key, ID: versionID(x.id), ModTime: time.Unix(0, x.modTime).UTC().Truncate(time.Millisecond),
			ETag: x.etag(), Size: size, DeleteMarker: x.deleteMarker, ReplicationStatus: x.replicationStatus(), Handle: x,
		})
		if strings.HasPrefix(item.Path, systemDir) { // MinIO may store the same settings again when it starts.
			digest.Write([]byte(x.etag()))
		} else {
			digest.Write(x.identity[:])
		}
	}
	copy(item.Digest[:], digest.Sum(nil))
}
