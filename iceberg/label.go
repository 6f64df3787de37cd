package iceberg

import (
	"net/url"
	"strings"

	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
)

// A record without an intent repeats its kind and location in its object's user metadata, so that a
// listing need not read it. Records of release 0.4.0 have no such label.
const (
	labelName  = "iceberg-entry"
	emptyLabel = "none"
)

// label returns the user metadata of a record.
func (r *record) label() []metadata.Field {
	switch {
	case r.Intent != nil:
		return nil
	case r.Value == nil:
		return []metadata.Field{{Name: labelName, Value: emptyLabel}}
	}
	return []metadata.Field{{Name: labelName, Value: string(r.Value.Kind) + ":" + url.PathEscape(r.Value.Location)}}
}

// fromLabel returns the record that a listed object's label describes, or nil if it has none. The value
// has only a Kind and a Location.
func fromLabel(o *object.Info) *record {
	for _, f := range o.Meta {
		k, escaped, ok := strings.Cut(f.Value, ":")
		switch location, err := url.PathUnescape(escaped); {
		case f.Name != labelName:
		case f.Value == emptyLabel:
			return &record{key: o.Key}
		case ok && err == nil:
			return &record{key: o.Key, Value: &entry{Kind: kind(k), Location: location}}
		}
	}
	return nil
}
