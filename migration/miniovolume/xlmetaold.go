package miniovolume

import (
	"cmp"
	"slices"

	"github.com/tinylib/msgp/msgp"
)

// Until November 2021, MinIO wrote the following versions of xl.meta. It rewrites a file only when
// its key changes, so the volumes of current releases still have them. LIST is a MessagePack map
// whose field "Versions" is an array of the same bodies as today, without headers and in any order.
//
//	"1   " and 1.0  LIST
//	1.1             a bin32 with LIST, and the inline shards
//	1.2             a bin32 with LIST, its checksum, and the inline shards

// decodeOldMeta is decodeMeta for these versions. marker and length are the bytes that follow
// release.
func decodeOldMeta(r *window, release string, marker byte, length int64) ([]*version, error) {
	const listOffset, checksumSize = 8, 5
	var list []byte
	inlineOffset := r.size
	switch release {
	case "1   ", "\x01\x00\x00\x00":
		list = r.read(listOffset, maxMetaSize)
	case "\x01\x00\x01\x00":
		if marker == bin32 && length <= maxMetaSize {
			list = r.read(metaHeaderSize, length)
		}
		inlineOffset = metaHeaderSize + length
	case "\x01\x00\x02\x00":
		list = checkedBody(r, marker, length)
		inlineOffset = metaHeaderSize + length + checksumSize
	}
	if msgp.NextType(list) != msgp.MapType {
		return nil, r.failure()
	}
	all, err := decodeVersionList(list)
	if err != nil {
		return nil, err
	}

	slices.SortStableFunc(all, func(a, b *version) int { return cmp.Compare(b.modTime, a.modTime) })
	var versions []*version
	byID := map[string]*version{}
	for _, x := range all {
		if id := versionID(x.id); byID[id] == nil {
			versions = append(versions, x)
			byID[id] = x
		}
	}
	for _, x := range slices.Backward(versions) { // An inline shard can also be stored under its data directory.
		if dir := x.dataDir.String(); byID[dir] == nil {
			byID[dir] = x
		}
	}
	findInlineShards(r, inlineOffset, byID)
	return versions, nil
}

// decodeVersionList decodes LIST. Without a checksum, a damaged file could pass for a deleted key,
// so a list without versions is an error.
func decodeVersionList(list []byte) (versions []*version, err error) {
	d := &decoder{rest: list}
	for field := range d.fields() {
		if field != "Versions" {
			continue
		}
		count := next(d, msgp.ReadArrayHeaderBytes)
		if count > maxVersions {
			return nil, errTooManyVersions
		}
		for range count {
			rest, err := msgp.Skip(d.rest)
			if err != nil {
				return nil, errMalformed
			}
			x, err := decodeVersion(d.rest[:len(d.rest)-len(rest)])
			if err != nil {
				return nil, err
			}
			versions = append(versions, x)
			d.rest = rest
		}
	}
	if d.err != nil || len(versions) == 0 {
		return nil, errMalformed
	}
	return versions, nil
}
