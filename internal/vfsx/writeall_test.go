package vfsx

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func TestWriteAllAppendsEveryPiece(t *testing.T) {
	for name, sizes := range map[string][]int{
		"whole pages":              {Align, 64 * Align, 2 * Align},
		"more than one call takes": slices.Repeat([]int{Align}, 1500),
		"a partial page":           {Align, 100, Align},
	} {
		for _, direct := range []bool{false, true} {
			dir := t.TempDir()
			path := filepath.Join(dir, "pack")
			w, err := NewFiles(vfs.Default, dir, direct).Create(path, 0)
			if err != nil {
				t.Fatal(err)
			}
			var pieces [][]byte
			for i, size := range sizes {
				pieces = append(pieces, *alignedBuffer(size))
				copy(pieces[i], bytes.Repeat([]byte{byte(i), byte(i >> 8)}, size/2))
			}
			want := bytes.Repeat(slices.Concat(pieces...), 2)
			err = errors.Join(WriteAll(w, pieces), WriteAll(w, pieces), w.SyncData(), w.Close())
			if got, _ := os.ReadFile(path); err != nil || !bytes.Equal(got, want) || w.Size() != int64(len(want)) {
				t.Errorf("%s, direct = %v: the file has %d bytes that differ from the %d written (error: %v)", name, direct, len(got), len(want), err)
			}
		}
	}
}
