package volumetest

import (
	"encoding/binary"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/cespare/xxhash/v2"
	"github.com/tinylib/msgp/msgp"
)

// downgradeMetadata rewrites the xl.meta files of the objects and identities in dir in the versions
// from before November 2021. The keys that start with v0/ and v1/ get the versions 1.0 and 1.1, and
// all others 1.2.
func downgradeMetadata(t *testing.T, dir string) {
	must(t, filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		isState := strings.Contains(path, ".minio.sys") && !strings.Contains(path, "/config/iam/")
		if err != nil || e.Name() != "xl.meta" || isState {
			return err
		}
		data, err := os.ReadFile(path)
		must(t, err)
		list, inline := versionList(t, data)
		sized := binary.BigEndian.AppendUint32([]byte{0xc6}, uint32(len(list)))
		sum := binary.BigEndian.AppendUint32([]byte{0xce}, uint32(xxhash.Sum64(list)))
		switch {
		case strings.Contains(path, "/v0/"):
			data = slices.Concat([]byte("XL2 1   "), list)
		case strings.Contains(path, "/v1/"):
			data = slices.Concat([]byte("XL2 \x01\x00\x01\x00"), sized, list, inline)
		default:
			data = slices.Concat([]byte("XL2 \x01\x00\x02\x00"), sized, list, sum, inline)
		}
		return os.WriteFile(path, data, 0o600)
	}))
}

// versionList returns the versions of a current xl.meta as an old list, oldest first, and its
// inline shards.
func versionList(t *testing.T, data []byte) (list, inline []byte) {
	body, rest, err := msgp.ReadBytesZC(data[8:])
	must(t, err)
	count, body, err := msgp.ReadIntBytes(body[2:])
	must(t, err)
	for range count {
		var version []byte
		body, err = msgp.Skip(body)
		must(t, err)
		version, body, err = msgp.ReadBytesZC(body)
		must(t, err)
		list = slices.Concat(version, list)
	}
	header := msgp.AppendString(msgp.AppendMapHeader(nil, 1), "Versions")
	return append(msgp.AppendArrayHeader(header, uint32(count)), list...), rest[5:]
}
