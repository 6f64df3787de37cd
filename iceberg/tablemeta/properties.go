package tablemeta

import (
	"cmp"
	"strconv"
	"strings"
)

const (
	formatProperty = "format-version"
	codecProperty  = "write.metadata.compression-codec"
)

// Properties are the properties of a table or view.
type Properties map[string]string

// Compressed reports whether metadata files are to be compressed with gzip.
func (p Properties) Compressed() bool { return strings.EqualFold(p[codecProperty], "gzip") }

// OwnsFiles reports whether the table's files may be deleted. If not, other tables may share them.
func (p Properties) OwnsFiles() bool {
	value, set := p["gc.enabled"]
	return !set || strings.EqualFold(value, "true")
}

// DataPath returns the URI under which clients write data files, or "" for the table's location.
func (p Properties) DataPath() string {
	return cmp.Or(p["write.data.path"], p["write.object-storage.path"], p["write.folder-storage.path"])
}

// ParseProperties returns the properties in a metadata file. It is faster than parsing the whole file.
func ParseProperties(raw []byte) (Properties, error) {
	var file struct{ Properties Properties }
	err := Decode("metadata", raw, &file)
	return file.Properties, err
}

// set changes properties. It validates only the values that change, so that a table with an invalid
// value stays writable.
func (p Properties) set(updates map[string]string) error {
	for name, value := range updates {
		if old, ok := p[name]; ok && old == value {
			continue
		}
		switch name {
		case codecProperty:
			if !strings.EqualFold(value, "none") && !strings.EqualFold(value, "gzip") {
				return invalid("the property %s must be none or gzip", name)
			}
		case "commit.retry.num-retries", "commit.retry.min-wait-ms", "commit.retry.max-wait-ms", "commit.retry.total-timeout-ms":
			if n, err := strconv.ParseInt(value, 10, 32); err != nil || n < 0 {
				return invalid("the property %s must be a non-negative integer", name)
			}
		}
		p[name] = value
	}
	return nil
}

// initialize sets the properties of a new table as the reference implementation does. It omits the
// reserved names, under which engines display other parts of the metadata.
func (p Properties) initialize(requested map[string]string) error {
	p["write.parquet.compression-codec"] = "zstd"
	err := p.set(requested)
	for _, name := range []string{formatProperty, "uuid", "snapshot-count", "current-snapshot-id", "current-snapshot-summary",
		"current-snapshot-timestamp-ms", "current-schema", "default-partition-spec", "default-sort-order"} {
		delete(p, name)
	}
	return err
}

// positive returns a numeric property, which is at least 1.
func (p Properties) positive(name string, otherwise int) int {
	n, err := strconv.Atoi(p[name])
	if err != nil {
		return otherwise
	}
	return max(n, 1)
}
