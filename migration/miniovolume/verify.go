package miniovolume

import (
	"context"
	"crypto/md5"
	"encoding/hex"
	"fmt"
	"io"

	"github.com/ostraka/ostraka/feature/remote"
)

// Verify reads the data of a listed version. It fails with errs.Corrupt if the data does not match
// its block hashes, or an ETag that must be its digest.
func (v *Volume) Verify(ctx context.Context, listed *remote.Version) error {
	if listed.DeleteMarker {
		return nil
	}
	x, err := locate(listed)
	if err != nil {
		return err
	}
	strict := v.hasStrictETag(x, listed)
	r := v.newReader(ctx, x, !strict)
	defer r.Close()
	if !strict {
		_, err := io.Copy(io.Discard, r)
		return err
	}

	sum := md5.New()
	var etag string
	if listed.PartCount() == 0 {
		if _, err := io.CopyN(sum, r, listed.Size); err != nil {
			return err
		}
		etag = hex.EncodeToString(sum.Sum(nil))
	} else {
		for _, p := range x.parts {
			partSum := md5.New()
			if _, err := io.CopyN(partSum, r, p.size); err != nil {
				return err
			}
			sum.Write(partSum.Sum(nil))
		}
		etag = fmt.Sprintf("%x-%d", sum.Sum(nil), len(x.parts))
	}
	if etag != listed.ETag {
		return unreadable("the stored data does not match its ETag")
	}
	return nil
}

// hasStrictETag returns the value of remote.Object.StrictETag.
func (v *Volume) hasStrictETag(x *located, listed *remote.Version) bool {
	return !v.options.RandomETags && x.hasDigestETag(listed.PartCount())
}

// PartSizes returns the uncompressed sizes of the parts of a listed version. A single PUT has one
// part.
func PartSizes(listed *remote.Version) (sizes []int64) {
	x, err := locate(listed)
	if err != nil {
		return nil
	}
	for _, p := range x.parts {
		sizes = append(sizes, p.size)
	}
	return sizes
}
