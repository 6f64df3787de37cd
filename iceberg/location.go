package iceberg

import (
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/google/uuid"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/object"
)

const (
	maxName          = 255 // bytes of a name or of one namespace level
	maxLevels        = 16
	maxLocation      = 512 // bytes, which leaves half of a key for the paths of data files
	maxLocationDepth = 32
)

// checkNames validates the levels of a namespace, optionally followed by the name of a table.
func checkNames(levels ...string) error {
	if len(levels) == 0 || len(levels) > maxLevels+1 {
		return badRequest("a namespace must have 1 to %d levels", maxLevels)
	}
	for _, name := range levels {
		if name == "" || name == "." || name == ".." || len(name) > maxName || !printable(name) {
			return badRequest("invalid name %.80q: use 1 to %d bytes of UTF-8 without control characters", name, maxName)
		}
	}
	if len(namespaceKey(levels)) > object.MaxKeyLen {
		return badRequest("the name is too long together with its namespace")
	}
	return nil
}

func printable(s string) bool {
	return utf8.ValidString(s) && !strings.ContainsFunc(s, unicode.IsControl)
}

// splitURI returns the bucket and the key in an s3:// URI.
func splitURI(uri string) (name, key string, ok bool) {
	scheme, rest, _ := strings.Cut(uri, "://")
	name, key, _ = strings.Cut(rest, "/")
	return name, key, scheme == "s3" || scheme == "s3a" || scheme == "s3n"
}

// parseURI returns the object key in an s3:// URI. It rejects keys that clients could normalize to
// another key, and keys that are outside of the bucket or reserved.
func (w *warehouse) parseURI(uri string) (string, error) {
	switch name, key, ok := splitURI(uri); {
	case !ok || name != w.bucket.Name || key == "":
		return "", badRequest("the location %.200q must be a path under %s", uri, w.uri(""))
	case strings.HasPrefix(key+"/", bucket.IcebergPrefix):
		return "", badRequest("the prefix %s is reserved for the catalog", bucket.IcebergPrefix)
	case len(key) > object.MaxKeyLen || !printable(key) ||
		slices.ContainsFunc(strings.Split(key, "/"), func(s string) bool { return s == "" || s == "." || s == ".." }):
		return "", badRequest("the location %.200q is too long, or has a control character or an empty, . or .. segment", uri)
	default:
		return key, nil
	}
}

// parseLocation returns the key prefix of a location, with a trailing slash.
func (w *warehouse) parseLocation(uri string) (string, error) {
	key, err := w.parseURI(strings.TrimRight(uri, "/"))
	if err == nil && (len(key) > maxLocation || strings.Count(key, "/") >= maxLocationDepth) {
		err = badRequest("a location can have at most %d bytes and %d segments: set a shorter location", maxLocation, maxLocationDepth)
	}
	return key + "/", err
}

// uri returns the URI of a key or, without its trailing slash, of a location.
func (w *warehouse) uri(key string) string {
	return "s3://" + w.bucket.Name + "/" + strings.TrimSuffix(key, "/")
}

// segment converts a name into a path segment that all clients can use in a URI.
func segment(name string) string {
	if rest, hidden := strings.CutPrefix(name, "."); hidden {
		name = "_" + rest
	}
	return strings.Map(func(r rune) rune {
		if unicode.IsLetter(r) || unicode.IsDigit(r) || r == '-' || r == '.' {
			return r
		}
		return '_'
	}, name)
}

// namespaceLocation returns the default location of a namespace in its parent's location. Locations
// decide permissions, so different names must not share one. A name that segment changes therefore gets
// a suffix with a character that segment never returns.
func namespaceLocation(parent, name string) string {
	if segment(name) == name {
		return parent + name + "/"
	}
	sum := sha256.Sum256([]byte(name))
	return parent + segment(name) + "=" + hex.EncodeToString(sum[:8]) + "/"
}

// defaultLocation returns a new location for a table or view in a namespace.
func defaultLocation(parent, name string) string {
	return parent + segment(name) + "-" + uuid.NewString() + "/"
}

// checkApartFrom rejects a table location that would leave no room for other tables in its namespace.
func (w *warehouse) checkApartFrom(namespace *entry, location string) error {
	if strings.HasPrefix(namespace.Location, location) {
		return badRequest("the location %s is that of the whole namespace, or contains it: choose a path under %s", w.uri(location), w.uri(namespace.Location))
	}
	return nil
}

// reserve reserves a location, and releases the location previous unless that is empty. It fails if
// the location overlaps another reservation.
func (t *txn) reserve(location, previous string) error {
	if t.trial { // Overlaps do not affect authorization, and finding them takes a listing.
		return nil
	}
	own := ""
	if previous != "" {
		own = locationKey(previous)
		t.set(own, nil)
	}
	taken, err := t.hasEntry(t.ctx, locationPrefix+location, own)
	for i := 0; i < len(location)-1 && err == nil && !taken; i++ {
		if key := locationKey(location[:i+1]); location[i] == '/' && key != own {
			var e *entry
			e, err = t.get(key)
			taken = e != nil
		}
	}
	if err == nil && taken {
		err = badRequest("the location %s overlaps that of another table or view, or one that is being purged", t.uri(location))
	}
	t.set(locationKey(location), &entry{Kind: kindLocation, Location: location})
	return err
}

// A staged create writes nothing, and the client fills the location before it commits. To remember
// that the location was empty, the catalog gives the table a UUID whose last bytes are a hash of its
// first bytes and the location. This guards against mistakes only: a client that forges such a UUID
// can purge no more than it could delete through S3.

// markEmpty returns id, changed to record that the location was empty.
func markEmpty(id uuid.UUID, location string) uuid.UUID {
	const random = 10
	sum := sha256.Sum256(append(id[:random:random], location...))
	copy(id[random:], sum[:])
	return id
}

// markedEmpty reports whether a table's UUID records that the location was empty.
func markedEmpty(tableUUID, location string) bool {
	id, err := uuid.Parse(tableUUID)
	return err == nil && id == markEmpty(id, location)
}
