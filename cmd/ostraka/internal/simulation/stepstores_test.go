//go:build linux || darwin

package simulation

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/klauspost/compress/zstd"

	"github.com/ostraka/ostraka/internal/faultfs"
	"github.com/ostraka/ostraka/internal/shardtest"
)

// storeImage is a copy of a stopped server's disks in memory.
type storeImage struct {
	captured time.Time
	dirs     []string
	files    map[string][]byte
}

// captureStore copies a directory. To save time in each trial, it omits the empty shard
// directories, which a drive creates again if it needs them.
func captureStore(dir string) storeImage {
	image := storeImage{captured: time.Now(), files: map[string][]byte{}}
	check(filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		name := strings.TrimPrefix(path, dir)
		switch {
		case err != nil:
		case !entry.IsDir():
			image.files[name], err = os.ReadFile(path)
		case !isUnusedShardDir(path):
			image.dirs = append(image.dirs, name)
		}
		return err
	}))
	return image
}

// restore writes the image to a new directory.
func (image storeImage) restore(dir string) {
	for _, name := range image.dirs {
		check(os.Mkdir(dir+name, 0o700))
	}
	for name, data := range image.files {
		check(os.WriteFile(dir+name, data, 0o600))
	}
}

// filledVersions is the number of versions that fill leaves.
const filledVersions = 10

// fill creates a store with all four stored forms, multipart and encrypted objects, versions and
// garbage. Some records are in a table, and the others in the log.
func (x *stepTrial) fill() {
	const fullCopy, inline, large = 100, 9 << 10, 65 << 10
	encrypted := []string{"X-Amz-Server-Side-Encryption", "AES256"}

	// A drive that cannot test for holes stores even small shards as files.
	var refusesHoleTest atomic.Bool
	x.fs.beforeCall = func(op faultfs.Op, path string) error {
		if op == faultfs.Open && filepath.Base(path) == "shards" && refusesHoleTest.Load() {
			return syscall.EIO
		}
		return nil
	}
	x.serve()
	x.send(http.MethodPut, "plain", nil)
	refusesHoleTest.Store(true)
	x.put("plain/key-file", large)
	refusesHoleTest.Store(false)

	x.put("plain/key-copy", fullCopy)
	x.put("plain/key-inline", inline)
	x.put("plain/key-deleted", large)
	x.put("plain/key-packed", large)
	x.putParts("plain/key-parts", []int{large, fullCopy}, encrypted...)
	x.send(http.MethodPut, "versions", nil, "X-Amz-Bucket-Object-Lock-Enabled", "true")
	x.put("versions/key", fullCopy, encrypted...)
	x.put("versions/key", fullCopy)
	x.stop(x.machine)

	x.serve()
	x.put("plain/late-inline", inline, encrypted...)
	x.put("plain/late-packed", large)
	x.put("versions/key", fullCopy)
	time.Sleep(collectionTime)
	x.send(http.MethodDelete, "plain/key-deleted", nil)
	x.checkContents()
	x.stop(x.machine)

	files := slices.DeleteFunc(x.shards(), func(s shardtest.Shard) bool { return s.Packed })
	if len(files) == 0 {
		x.failf("the store has no shard files")
	}
}

// put uploads an object or a part, and returns its ETag.
func (x *stepTrial) put(path string, size int, header ...string) string {
	pattern := make([]byte, 1009)
	for i := range pattern {
		pattern[i] = byte(x.rng.Uint32())
	}
	response, _ := x.send(http.MethodPut, path, bytes.Repeat(pattern, size/len(pattern)+1)[:size], header...)
	time.Sleep(time.Millisecond) // The last drive stores its shard.
	return response.Get("ETag")
}

func (x *stepTrial) putParts(path string, sizes []int, header ...string) {
	var upload struct {
		ID string `xml:"UploadId"`
	}
	x.decode(http.MethodPost, path+"?uploads", &upload, header...)
	path += "?uploadId=" + upload.ID

	parts := ""
	for i, size := range sizes {
		etag := x.put(fmt.Sprint(path, "&partNumber=", i+1), size)
		parts += fmt.Sprintf("<Part><PartNumber>%d</PartNumber><ETag>%s</ETag></Part>", i+1, etag)
	}
	x.send(http.MethodPost, path, []byte("<CompleteMultipartUpload>"+parts+"</CompleteMultipartUpload>"))
}

// flipBit damages the first table of the first drive so that a repair can restore all records.
func (x *stepTrial) flipBit() {
	x.changeTable("d1", func(records []byte) { records[0] ^= 4 })
}

// destroyRecords returns a function that destroys the first block of records on a disk.
func destroyRecords(disk string) func(*stepTrial) {
	return func(x *stepTrial) {
		x.changeTable(disk, func(records []byte) { copy(records, "destroyed") })
	}
}

func (x *stepTrial) changeTable(disk string, change func(records []byte)) {
	path := must(filepath.Glob(x.path(disk) + "/meta/*.sst"))[0]
	table := must(os.ReadFile(path))
	change(table[100:])
	check(os.WriteFile(path, table, 0o600))
}

// addDrive adds a second drive without partitions.
func (x *stepTrial) addDrive() {
	x.addPath(x.machine)
	if !x.serve() || !x.ostraka("admin", "drive", "add", x.path("d2"), "--force") {
		x.failf("the second drive cannot be added")
	}
}

// swapDisk puts an empty disk in the place of the first drive, and mounts the old disk at "old".
func (x *stepTrial) swapDisk() {
	check(os.Rename(x.path("d1"), x.path("old")))
	check(os.Mkdir(x.path("d1"), 0o700))
}

// replaceWithLoss damages the large shards of the second drive, and replaces the first. The large
// objects then need the old disk.
func (x *stepTrial) replaceWithLoss() {
	for _, shard := range shardtest.Shards(x.fs.real, x.path("d2")) {
		check(shard.Flip(shard.BlockOffset(0)))
	}
	x.serve()
	x.ostraka("admin", "drive", "replace", x.path("d1"), "--yes", "--force")
	time.Sleep(time.Minute)
	if _, _, err := x.request(x.machine, http.MethodGet, "plain/key-packed", nil); err == nil {
		x.failf("the objects are readable without the old disk")
	}
}

// unpack returns a function that extracts the files of an archive whose names match a pattern, and
// advances the clock to their time.
func unpack(archive, pattern string) func(*stepTrial) {
	wanted := regexp.MustCompile(pattern)
	return func(x *stepTrial) {
		for r := tar.NewReader(decompress(archive)); ; {
			header, err := r.Next()
			if errors.Is(err, io.EOF) {
				return
			}
			check(err)
			if header.Typeflag == tar.TypeReg && wanted.MatchString(header.Name) {
				check(os.MkdirAll(filepath.Dir(x.path(header.Name)), 0o700))
				check(os.WriteFile(x.path(header.Name), must(io.ReadAll(r)), 0o600))
				time.Sleep(time.Until(header.ModTime))
			}
		}
	}
}

func decompress(archive string) io.Reader {
	compressed := bytes.NewReader(must(os.ReadFile(archive)))
	if strings.HasSuffix(archive, ".gz") {
		return must(gzip.NewReader(compressed))
	}
	return must(zstd.NewReader(compressed, zstd.WithDecoderConcurrency(1))) // It has no goroutines to stop.
}
