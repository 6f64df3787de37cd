package record

import (
	"cmp"
	"slices"

	"github.com/ostraka/ostraka/internal/fields"
)

// UsageKind is the category that a UsageItem counts.
type UsageKind uint8

// The kinds of a UsageItem.
const (
	UsageCurrent    UsageKind = 1 // current versions with content
	UsageNoncurrent UsageKind = 2 // noncurrent versions with content
	UsageMarkers    UsageKind = 3 // delete markers, current or not
	UsageUploads    UsageKind = 4 // open uploads and the bytes of their parts
)

// UsageItem is the count and size for one kind and storage class. Bytes are logical bytes, without
// parity.
type UsageItem struct {
	Kind         UsageKind
	Class        string // storage class; "" for STANDARD and for kinds without a class
	Count, Bytes int64
}

// Usage is the total usage of a set of registers. It has one item per kind and class, in ascending
// order. Items with zero count and zero bytes are omitted.
type Usage []UsageItem

// Add adds an item, which may be negative, and returns the result. It may change u.
func (u Usage) Add(i UsageItem) Usage {
	at, ok := u.find(&i)
	if !ok {
		if i.Count == 0 && i.Bytes == 0 {
			return u
		}
		return slices.Insert(u, at, i)
	}
	u[at].Count += i.Count
	u[at].Bytes += i.Bytes
	if u[at].Count == 0 && u[at].Bytes == 0 {
		return slices.Delete(u, at, at+1)
	}
	return u
}

func (u Usage) find(i *UsageItem) (int, bool) {
	for at := range u {
		switch c := cmp.Or(cmp.Compare(u[at].Kind, i.Kind), cmp.Compare(u[at].Class, i.Class)); {
		case c == 0:
			return at, true
		case c > 0:
			return at, false
		}
	}
	return len(u), false
}

// Plus adds o, multiplied by the given factor, and returns the result. It may modify u.
func (u Usage) Plus(o Usage, by int64) Usage {
	for _, i := range o {
		i.Count, i.Bytes = i.Count*by, i.Bytes*by
		u = u.Add(i)
	}
	return u
}

// BucketUsage is the usage of one bucket.
type BucketUsage struct {
	Bucket uint64
	Usage  Usage
}

// UsageRequest requests the usage of a drive's registers in the given slices of the key hash space
// (see placement.Slice).
type UsageRequest struct {
	Slices []uint16 // ascending; nil selects none
	// Count allows the drive to recount its usage if its totals are missing or inexact. It is the
	// approximate number of head and version rows that the drive scans before it replies. Only a
	// finalized cluster may set it, because counting writes rows that earlier builds do not recognize.
	Count int
	// Anew forces a recount if the drive's last usage count finished before this time. The unit is
	// Unix nanoseconds on the drive's clock, as in UsageReply.Counted.
	Anew int64
}

// UsageReply is the reply to a UsageRequest. It covers all accepted rows, decided or not.
type UsageReply struct {
	Buckets []BucketUsage // ascending
	Inexact []uint16      // requested slices whose count is missing or incomplete
	Counted int64         // end of the last full count in Unix nanoseconds; 0 if never
	// Counting means that a usage count is in progress. The next request that sets
	// UsageRequest.Count continues it.
	Counting bool
}

// zigzag writes small numbers of either sign in few bytes.
func zigzag(v int64) uint64   { return uint64(v)<<1 ^ uint64(v>>63) }
func unzigzag(v uint64) int64 { return int64(v>>1) ^ -int64(v&1) }

// AppendTo appends the items of u as repeated field num.
func (u Usage) AppendTo(b []byte, num fields.Number) []byte {
	for n := range u {
		i := &u[n]
		b = fields.AppendMessage(b, num, func(b []byte) []byte {
			b = fields.AppendUint(b, 1, uint64(i.Kind))
			b = fields.AppendString(b, 2, i.Class)
			b = fields.AppendUint(b, 3, zigzag(i.Count))
			return fields.AppendUint(b, 4, zigzag(i.Bytes))
		})
	}
	return b
}

// maxItems limits the usage items of one bucket. There is one item per kind and storage class, and
// there are about a dozen classes.
const maxItems = 256

// UsageItem reads the field of one item and adds it to u.
func (f *Reader) UsageItem(u Usage) Usage {
	if !f.Room(len(u), maxItems) {
		return u
	}
	var i UsageItem
	f.Message(func(b []byte) error {
		f := Read(b)
		for f.Next() {
			switch f.Num {
			case 1:
				i.Kind = UsageKind(f.Uint8())
			case 2:
				i.Class = f.String(maxString)
			case 3:
				i.Count = unzigzag(f.Uint64())
			case 4:
				i.Bytes = unzigzag(f.Uint64())
			default:
				f.Unknown()
			}
		}
		return f.Err()
	})
	return u.Add(i)
}

// AppendTo appends the encoding of m.
func (m *UsageRequest) AppendTo(b []byte) []byte {
	b = fields.AppendUints(b, 1, m.Slices)
	b = fields.AppendUint(b, 2, uint64(m.Count))
	return fields.AppendUint(b, 3, uint64(m.Anew))
}

// Unmarshal decodes the output of AppendTo into m, replacing its contents.
func (m *UsageRequest) Unmarshal(b []byte) error {
	*m = UsageRequest{}
	f := Read(b)
	for f.Next() {
		switch f.Num {
		case 1:
			m.Slices = fields.Uints[uint16](&f.Reader, maxSlices)
		case 2:
			m.Count = int(f.Uint32())
		case 3:
			m.Anew = int64(f.Uint64())
		default:
			f.Unknown()
		}
	}
	return f.Err()
}

// AppendTo appends the encoding of m.
func (m *UsageReply) AppendTo(b []byte) []byte {
	for n := range m.Buckets {
		x := &m.Buckets[n]
		b = fields.AppendMessage(b, 1, func(b []byte) []byte { return x.Usage.AppendTo(fields.AppendUint(b, 1, x.Bucket), 2) })
	}
	b = fields.AppendUints(b, 2, m.Inexact)
	b = fields.AppendUint(b, 3, uint64(m.Counted))
	return fields.AppendBool(b, 4, m.Counting)
}

// Unmarshal decodes the output of AppendTo into m, replacing its contents.
func (m *UsageReply) Unmarshal(b []byte) error {
	*m = UsageReply{}
	f := Read(b)
	for f.Next() {
		switch f.Num {
		case 1:
			if f.Room(len(m.Buckets), MaxVersions) {
				var x BucketUsage
				f.Message(x.unmarshal)
				m.Buckets = append(m.Buckets, x)
			}
		case 2:
			m.Inexact = fields.Uints[uint16](&f.Reader, maxSlices)
		case 3:
			m.Counted = int64(f.Uint64())
		case 4:
			m.Counting = f.Bool()
		default:
			f.Unknown()
		}
	}
	return f.Err()
}

func (x *BucketUsage) unmarshal(b []byte) error {
	f := Read(b)
	for f.Next() {
		switch f.Num {
		case 1:
			x.Bucket = f.Uint64()
		case 2:
			x.Usage = f.UsageItem(x.Usage)
		default:
			f.Unknown()
		}
	}
	return f.Err()
}
