package object

import "github.com/ostraka/ostraka/metadata"

// Select evaluates the conditions, range and part number of a read for an object that the server
// generates instead of storing. It returns the bytes to send, or the error that Get would return.
func (o *GetOptions) Select(info *Info) (offset, length int64, partial bool, err error) {
	v := &metadata.Version{ETag: info.ETag, ModTime: info.ModTime.UnixNano(), Size: info.Size}
	f := &Failure{Reason: o.If.checkRead(v), Bucket: info.Bucket, Key: info.Key, Size: info.Size, Info: info}
	switch {
	case f.Reason != nil:
	case o.PartNumber > 1:
		f.Reason, f.PartNumber = ErrInvalidPartNumber, 1
	case o.rangeApplies(v):
		if offset, length, partial = o.Range.resolve(info.Size); partial {
			return offset, length, true, nil
		}
		f.Reason = ErrInvalidRange
	default:
		return 0, info.Size, o.PartNumber == 1, nil
	}
	return 0, 0, false, fail("Get", f)
}
