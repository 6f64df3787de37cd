package record

import (
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/ostraka/ostraka/internal/fields"
)

// WriteConditions holds the ETags of If-Match and If-None-Match, without quotes. "*" matches any.
type WriteConditions struct {
	IfMatch     []string
	IfNoneMatch []string
}

func (c *WriteConditions) appendTo(b []byte) []byte {
	b = appendETags(b, 1, c.IfMatch)
	return appendETags(b, 2, c.IfNoneMatch)
}

// appendETags also encodes empty ETags, because a list without entries would be no condition.
func appendETags(b []byte, num fields.Number, etags []string) []byte {
	for _, etag := range etags {
		b = protowire.AppendTag(b, num, protowire.BytesType)
		b = protowire.AppendString(b, etag)
	}
	return b
}

func (c *WriteConditions) unmarshal(b []byte) error {
	f := Read(b)
	for f.Next() {
		switch f.Num {
		case 1:
			if f.Room(len(c.IfMatch), maxFields) {
				c.IfMatch = append(c.IfMatch, f.String(maxString))
			}
		case 2:
			if f.Room(len(c.IfNoneMatch), maxFields) {
				c.IfNoneMatch = append(c.IfNoneMatch, f.String(maxString))
			}
		default:
			f.Unknown()
		}
	}
	return f.Err()
}
