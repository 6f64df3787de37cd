package remote

import (
	"context"
	"iter"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/ostraka/ostraka/internal/errs"
)

// If "a" is an object, MinIO serves "a/b" but omits it from its listings. This file finds such keys
// by searching MinIO's drives for their metadata files, which are named KEY/xl.meta.
//
// One search for all files would return the data of all small objects, and MinIO would need about
// 7 KB of memory per key. The search therefore handles a batch of keys at a time, and skips the level
// of the shallowest keys, on which no key can be hidden.
//
// Each pattern covers one level. MinIO's ** would cover all, but it misses paths with a backslash.

const (
	metadataFile    = "/xl.meta"
	directorySuffix = "__XLDIR__" // replaces the slash at the end of a key

	// A batch ends when it reaches maxBatchCost. A key costs 1, or returnedKeyCost if the search
	// returns its file.
	maxBatchCost    = 400_000
	returnedKeyCost = 20
	maxHiddenKeys   = 100_000 // per batch
	maxKeyDepth     = 512     // A key has at most 1,024 bytes, and no empty component.
)

// HiddenKey is a key that MinIO may serve without listing it. It can also be a remnant on one drive.
type HiddenKey struct {
	Name string
	// Versions counts its versions and delete markers. It is zero if the number is unknown.
	Versions int
}

// CheckHiddenKeySearch returns an error unless a search of MinIO's drives finds a key that is known to
// exist. Without that test, an empty result would prove nothing.
func (b *Bucket) CheckHiddenKeySearch(ctx context.Context) error {
	l := &lister{Bucket: b, maxKeys: 100, noScan: true}
	var keys [][]Version
	for len(keys) == 0 {
		if l.ended {
			return nil // An empty bucket hides nothing.
		}
		var err error
		if keys, err = l.next(ctx); err != nil {
			return err
		}
	}

	directory := keys[0][0].Key
	if name, isFolder := strings.CutSuffix(directory, "/"); isFolder {
		directory = name + directorySuffix
	}
	for _, known := range []struct{ pattern, suffix string }{{"/xl.met?", metadataFile}, {"", "/"}} {
		works, err := b.inspectAny(ctx, escapeGlob(directory)+known.pattern, func(path string) bool {
			return strings.HasSuffix(path, "/"+directory+known.suffix)
		})
		if err != nil {
			return err
		}
		if !works {
			return errs.E(op, errs.Unsupported, "MinIO's inspect-data call does not find a key that MinIO lists")
		}
	}
	return nil
}

// inspectAny reports whether a path that matches a pattern satisfies accept. It stops at the first one,
// because the pattern may match the data of large objects.
func (b *Bucket) inspectAny(ctx context.Context, pattern string, accept func(path string) bool) (found bool, err error) {
	err = b.inspect(ctx, pattern, func(path string, _ []byte) bool {
		found = accept(path)
		return !found
	})
	return found, err
}

// containsPath reports whether a path from inspect is in the bucket. The name of a drive can equal
// that of the bucket, so the drive's format file needs its own test.
func (b *Bucket) containsPath(path string) bool {
	return strings.Contains(path, "/"+b.Name+"/") && !strings.HasSuffix(path, "/.minio.sys/format.json")
}

// FindHiddenKeys calls found for each key of a MinIO bucket that is stored below one of the given keys,
// which should be sorted. It needs the permission admin:InspectData.
func (b *Bucket) FindHiddenKeys(ctx context.Context, keys iter.Seq2[string, error], found func(HiddenKey) error) error {
	if err := b.CheckHiddenKeySearch(ctx); err != nil {
		return err
	}

	var batch keyBatch
	for key, err := range keys {
		if err != nil {
			return err
		}
		if strings.HasSuffix(key, "/") { // A folder hides nothing.
			continue
		}
		if batch.cost() >= maxBatchCost {
			batch.next = key
			if err := b.searchBatch(ctx, &batch, found); err != nil {
				return err
			}
			batch = keyBatch{previous: batch.keys[len(batch.keys)-1]}
		}
		batch.add(key)
	}
	return b.searchBatch(ctx, &batch, found)
}

func (b *Bucket) searchBatch(ctx context.Context, batch *keyBatch, found func(HiddenKey) error) error {
	slices.Sort(batch.keys)
	versions := map[string]int{}
	collect := func(path string, start []byte) bool {
		path, isMetadata := strings.CutSuffix(path, metadataFile)
		// The drive's path can also contain the bucket's name, so each occurrence is tried.
		for isMetadata && len(versions) <= maxHiddenKeys {
			_, key, inBucket := strings.Cut(path, "/"+b.Name+"/")
			if !inBucket {
				break
			}
			path = "/" + key
			if !batch.hides(key) {
				continue
			}
			if name, isFolder := strings.CutSuffix(key, directorySuffix); isFolder {
				key = name + "/"
			}
			versions[key] = max(versions[key], countVersions(start))
		}
		return true
	}
	exists := func(pattern string) (bool, error) { return b.inspectAny(ctx, pattern, b.containsPath) }
	for pattern, err := range batch.patterns(exists) {
		if err != nil {
			return err
		}
		if err := b.inspect(ctx, pattern, collect); err != nil {
			return err
		}
		if len(versions) > maxHiddenKeys {
			return errs.E(op, errs.Unsupported, "too many keys are stored below other objects")
		}
	}

	for _, name := range slices.Sorted(maps.Keys(versions)) {
		if err := found(HiddenKey{Name: name, Versions: versions[name]}); err != nil {
			return err
		}
	}
	return nil
}

// countVersions returns the number of versions in a metadata file, or zero if it is unknown. The file
// starts with a signature and a MessagePack bin 32, which starts with two format numbers and the count.
func countVersions(start []byte) int {
	const signature = "XL2 \x01\x00\x03\x00\xc6"
	const offset = len(signature) + 4 + 2
	if len(start) <= offset || string(start[:len(signature)]) != signature || start[offset] > 0x7f {
		return 0
	}
	return int(start[offset])
}

// keyBatch is a run of consecutive keys.
type keyBatch struct {
	keys           []string
	previous, next string // the keys before and after the batch, or ""

	minDepth   int
	atMinDepth int // the number of keys with that depth
}

func depthOf(key string) int { return strings.Count(key, "/") }

func (s *keyBatch) add(key string) {
	if len(s.keys) == 0 || depthOf(key) < s.minDepth {
		s.minDepth = depthOf(key)
		s.atMinDepth = 0
	}
	if depthOf(key) == s.minDepth {
		s.atMinDepth++
	}
	s.keys = append(s.keys, key)
}

func (s *keyBatch) cost() int { return s.atMinDepth + returnedKeyCost*(len(s.keys)-s.atMinDepth) }

// hides reports whether one of the keys, which must be sorted, is a parent directory of path.
func (s *keyBatch) hides(path string) bool {
	for i := range len(path) {
		if path[i] != '/' {
			continue
		}
		if _, isKey := slices.BinarySearch(s.keys, path[:i]); isKey {
			return true
		}
	}
	return false
}

// patterns yields glob patterns that match all metadata files below the keys, which must be sorted,
// and few files of other batches. exists reports whether a pattern matches any file or directory.
func (s *keyBatch) patterns(exists func(pattern string) (bool, error)) iter.Seq2[string, error] {
	return func(yield func(string, error) bool) {
		for rest := s.keys; len(rest) > 0; {
			glob := s.globFor(rest[0])
			shallowest := depthOf(rest[0])
			deepest := shallowest
			for len(rest) > 0 && s.globFor(rest[0]) == glob {
				shallowest = min(shallowest, depthOf(rest[0]))
				deepest = max(deepest, depthOf(rest[0]))
				rest = rest[1:]
			}

			for depth := shallowest + 1; depth <= maxKeyDepth; depth++ {
				level := glob + strings.Repeat("/*", depth-depthOf(glob))
				// The listed keys have their data directories down to the level deepest+1.
				if depth > deepest+1 {
					inUse, err := exists(level + "/*")
					if err != nil {
						yield("", err)
						return
					}
					if !inUse {
						break
					}
				}
				if !yield(level+metadataFile, nil) {
					return
				}
			}
		}
	}
}

// globFor returns a pattern for the shortest prefix of a key that the adjacent batches do not share.
func (s *keyBatch) globFor(key string) string {
	if s.previous == "" && s.next == "" {
		return "*"
	}
	end := max(commonPrefixLen(key, s.previous), commonPrefixLen(key, s.next)) + 1
	if end > len(key) {
		return escapeGlob(key)
	}
	for end < len(key) && !utf8.RuneStart(key[end]) {
		end++
	}
	return escapeGlob(key[:end]) + "*"
}

func commonPrefixLen(a, b string) int {
	n := 0
	for n < len(a) && n < len(b) && a[n] == b[n] {
		n++
	}
	return n
}

// globEscaper also hides dots, because MinIO rejects patterns that look like relative paths.
var globEscaper = strings.NewReplacer("[", "[[]", "*", "[*]", "?", "[?]", ".", "[.]", `\`, "?")

func escapeGlob(text string) string { return globEscaper.Replace(text) }
