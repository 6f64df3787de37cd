package object

import (
	"encoding/hex"
	"io"
	"slices"

	"github.com/ostraka/ostraka/internal/checksum"
	"github.com/ostraka/ostraka/internal/upgrade"
	"github.com/ostraka/ostraka/metadata"
)

// Hashing costs about half of a copy's CPU time, so a copy of a whole version takes the MD5 and the
// checksums from its source. That is correct for two reasons:
//
//   - The source is marked with metadata.Version.ETagIsMD5. The form of an ETag proves nothing,
//     because imported and random ETags look like MD5s.
//   - A read returns only bytes that a block checksum or their decryption has verified.

// markMD5 marks v if its ETag is the MD5 in sums, which must be the digests of v's whole content.
func (s *Store) markMD5(v *metadata.Version, sums *Sums) {
	isMD5 := sums.MD5 != nil && v.ETag == hex.EncodeToString(sums.MD5)
	v.ETagIsMD5 = isMD5 && s.c.Features.Supports(upgrade.MarkedETags)
}

// reusableSums returns the digests of the bytes that o returns, or nil if a copy must compute them.
func (o *Object) reusableSums() *Sums {
	v := o.version
	if !v.ETagIsMD5 || o.Length != v.Size {
		return nil
	}
	md5, err := hex.DecodeString(v.ETag)
	if err != nil {
		return nil
	}
	return &Sums{Size: v.Size, MD5: md5, Checksums: v.Checksums}
}

// knownSums is the part of a hasher's result that comes from the source of a copy.
type knownSums struct {
	md5 []byte // nil if not requested
	// checksums has an entry for each requested algorithm. Its Value is nil if the hasher computes it.
	checksums []metadata.Checksum
}

// newHasherWith is like newHasher, but computes only the digests that source does not have. source
// may be nil. Otherwise it must describe the bytes of body.
func (s *hashScheduler) newHasherWith(source *Sums, body io.Reader, size int64, algos []checksum.Algorithm, noMD5 bool) *hasher {
	if source == nil {
		return s.newHasher(body, size, algos, noMD5)
	}

	known := &knownSums{}
	if !noMD5 {
		known.md5 = source.MD5
	}
	var missing []checksum.Algorithm
	for _, a := range algos {
		sum := metadata.Checksum{Algorithm: uint8(a)}
		isSame := func(c metadata.Checksum) bool {
			return c.Algorithm == sum.Algorithm && !c.Composite && len(c.Value) == a.Size()
		}
		if i := slices.IndexFunc(source.Checksums, isSame); i >= 0 {
			sum.Value = slices.Clone(source.Checksums[i].Value)
		} else {
			missing = append(missing, a)
		}
		known.checksums = append(known.checksums, sum)
	}

	h := s.newHasher(body, size, missing, true)
	h.known = known
	return h
}

// addTo completes the digests that a hasher has computed. If k is nil, it does nothing.
func (k *knownSums) addTo(sums *Sums) {
	if k == nil {
		return
	}
	computed := sums.Checksums
	sums.MD5 = k.md5
	sums.Checksums = slices.Clone(k.checksums)
	for i := range sums.Checksums {
		if sums.Checksums[i].Value == nil {
			sums.Checksums[i] = computed[0]
			computed = computed[1:]
		}
	}
}
