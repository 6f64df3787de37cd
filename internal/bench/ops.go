package bench

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"sync"
	"sync/atomic"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/encrypt"
)

// DefaultOps lists the operations that run if Options.Ops is empty.
var DefaultOps = []string{"put", "get", "head", "list", "delete"}

// Operations returns the names of all operations, in the order in which they run.
func Operations() (names []string) {
	for _, op := range operations {
		names = append(names, op.name)
	}
	return names
}

// set holds the benchmark objects of one size.
type set struct {
	r       *runner
	size    int64
	clients int
	prefix  string
	body    []byte
	written int // number of PUTs attempted; their keys are numbered from 0

	cliParts []cliPart
}

func (s *set) key(i int) string { return fmt.Sprintf("%s%08d", s.prefix, i) }

// pick returns the key of an object to read.
func (s *set) pick(c *client) string {
	if n := s.r.o.Dataset; n > 0 {
		return s.datasetKey(c.pick(n))
	}
	return s.key(c.pick(s.written))
}

// operation is the request that a phase repeats.
type operation struct {
	name  string // name in Options.Ops
	shown string
	// size, if set, returns the size to report instead of the set's.
	size func(s *set) int64
	// before, if set, prepares the phase. The time it takes is not measured.
	before func(ctx context.Context, s *set) error
	// most, if set, returns the number of clients and the maximum number of operations for the
	// phase. If it is nil, the phase uses the usual client count for the object size, and
	// Options.MaxOps.
	most func(s *set) (clients, ops int)
	do   func(ctx context.Context, s *set, c *client, i int) error
}

const (
	many    = 1000 // maximum keys per DeleteObjects request
	manyOps = 4    // maximum DeleteObjects requests per phase
	// maximum size of the objects that DeleteObjects removes, which must all be written first
	manySize = 1 << 20
	page     = 1000    // maximum keys per listing page
	parts    = 4       // parts per multipart upload
	smallest = 5 << 20 // minimum S3 part size, except for the last part
)

var operations = []operation{
	{name: "put", shown: "PUT", do: func(ctx context.Context, s *set, _ *client, i int) error { return s.put(ctx, s.key(i)) }},
	{name: "get", shown: "GET", do: func(ctx context.Context, s *set, c *client, _ int) error { return s.get(ctx, s.pick(c)) }},
	{name: "get-once", shown: "GET once", most: func(s *set) (int, int) { return s.clients, min(cmp.Or(s.r.o.Dataset, s.written), s.r.o.MaxOps) }, do: getOnce},
	{name: "range", shown: "RANGE", size: rangeSize, do: getRange},
	{name: "head", shown: "HEAD", do: func(ctx context.Context, s *set, c *client, _ int) error { return s.head(ctx, s.pick(c)) }},
	{name: "list", shown: "LIST", before: fillPage, do: list},
	{name: "put-signed", shown: "PUT signed", do: putSigned},
	{name: "copy", shown: "COPY", do: copyObject},
	{name: "multipart", shown: "MULTIPART", do: upload},
	{name: "cli-upload", shown: "CLI UPLOAD", before: splitIntoCLIParts, do: uploadLikeCLI},
	{name: "mixed", shown: "MIXED", before: writeFirstToDelete, do: mixed},
	{name: "delete-many", shown: "DELETE 1000", size: sizeOfMany, before: writeMany, most: func(s *set) (int, int) { return 1, s.batches() }, do: deleteMany},
	{name: "delete", shown: "DELETE", most: func(s *set) (int, int) { return s.clients, s.written }, do: func(ctx context.Context, s *set, _ *client, i int) error {
		return s.delete(ctx, s.key(i))
	}},
}

func (s *set) put(ctx context.Context, key string) error { return s.putSize(ctx, key, s.size) }

func (s *set) putSize(ctx context.Context, key string, size int64) error {
	options := minio.PutObjectOptions{DisableContentSha256: true, ServerSideEncryption: s.encryption()}
	_, err := s.r.core.PutObject(ctx, s.r.o.Bucket, key, bytes.NewReader(s.body[:size]), size, "", "", options)
	return err
}

// encryption returns the encryption that uploads and copies request, or nil.
func (s *set) encryption() encrypt.ServerSide {
	if s.r.o.Encrypt {
		return encrypt.NewSSE()
	}
	return nil
}

func (s *set) get(ctx context.Context, key string) error {
	return s.download(ctx, key, minio.GetObjectOptions{}, s.size)
}

// download fails unless the response has the given size.
func (s *set) download(ctx context.Context, key string, options minio.GetObjectOptions, size int64) error {
	rc, _, _, err := s.r.core.GetObject(ctx, s.r.o.Bucket, key, options)
	if err != nil {
		return err
	}
	defer rc.Close()
	got, err := io.Copy(io.Discard, rc)
	if err == nil && got != size {
		err = io.ErrUnexpectedEOF
	}
	return err
}

func (s *set) head(ctx context.Context, key string) error {
	_, err := s.r.core.StatObject(ctx, s.r.o.Bucket, key, minio.StatObjectOptions{})
	return err
}

// getOnce reads the objects in order, so that no request finds its object cached by an earlier one.
func getOnce(ctx context.Context, s *set, _ *client, i int) error {
	if s.r.o.Dataset > 0 {
		return s.get(ctx, s.datasetKey(i))
	}
	return s.get(ctx, s.key(i))
}

// list reads one page of keys. In a dataset, the page starts at a random key. It requests no owners,
// because some servers omit them anyway, and would be compared on shorter pages.
func list(ctx context.Context, s *set, c *client, _ int) error {
	prefix, after := s.prefix, ""
	if n := s.r.o.Dataset; n > 0 {
		if prefix = s.datasetPrefix(); n > page {
			after = s.datasetKey(c.pick(n - page))
		}
	}
	n := 0
	for o := range s.r.core.ListObjectsIter(ctx, s.r.o.Bucket, minio.ListObjectsOptions{
		Prefix: prefix, StartAfter: after, Recursive: true, MaxKeys: page, FetchOwner: new(false),
	}) {
		if n++; o.Err != nil || n == page {
			return o.Err
		}
	}
	return ctx.Err()
}

func (s *set) delete(ctx context.Context, key string) error {
	return s.r.core.RemoveObject(ctx, s.r.o.Bucket, key, minio.RemoveObjectOptions{})
}

// upload performs a multipart upload with parts of the set's size. If that is below the minimum
// part size, it uploads a single part.
func upload(ctx context.Context, s *set, _ *client, i int) error {
	bucket, key := s.r.o.Bucket, fmt.Sprintf("%smultipart/%08d", s.prefix, i)
	id, err := s.r.core.NewMultipartUpload(ctx, bucket, key, minio.PutObjectOptions{ServerSideEncryption: s.encryption()})
	if err != nil {
		return err
	}
	n := parts
	if s.size < smallest {
		n = 1
	}
	var done []minio.CompletePart
	for part := 1; part <= n; part++ {
		p, err := s.r.core.PutObjectPart(ctx, bucket, key, id, part, bytes.NewReader(s.body), s.size, minio.PutObjectPartOptions{DisableContentSha256: true})
		if err != nil {
			return errors.Join(err, s.r.core.AbortMultipartUpload(context.WithoutCancel(ctx), bucket, key, id))
		}
		done = append(done, minio.CompletePart{PartNumber: part, ETag: p.ETag})
	}
	_, err = s.r.core.CompleteMultipartUpload(ctx, bucket, key, id, done, minio.PutObjectOptions{})
	return err
}

func (s *set) ofMany(i int) string { return fmt.Sprintf("%smany/%08d", s.prefix, i) }

// batches returns the number of DeleteObjects requests. A server that completed few PUTs gets fewer,
// because writing their objects would take many times as long as a phase.
func (s *set) batches() int {
	if s.written == 0 || s.written == s.r.o.MaxOps { // The PUT rate is unknown.
		return manyOps
	}
	return min(1+s.written/many, manyOps)
}

// sizeOfMany returns the size of the objects that deleteMany removes.
func sizeOfMany(s *set) int64 { return min(s.size, manySize) }

// writeMany writes the objects for deleteMany.
func writeMany(ctx context.Context, s *set) error {
	return s.write(ctx, many*s.batches(), sizeOfMany(s), s.ofMany)
}

// fillPage adds empty objects until there are enough for a full listing page, or MaxOps objects if
// that is fewer. Without this, the slower of two compared endpoints would have fewer objects to
// list, because it completed fewer PUTs.
func fillPage(ctx context.Context, s *set) error {
	if s.r.o.Dataset > 0 {
		return nil
	}
	return s.write(ctx, min(page, s.r.o.MaxOps)-s.written, 0, func(i int) string { return fmt.Sprintf("%spage/%08d", s.prefix, i) })
}

// write writes n objects of the given size.
func (s *set) write(ctx context.Context, n int, size int64, key func(i int) string) error {
	var next atomic.Int64
	var wg sync.WaitGroup
	fails := make([]error, s.clients)
	for c := range fails {
		wg.Go(func() {
			for i := int(next.Add(1)) - 1; i < n && fails[c] == nil; i = int(next.Add(1)) - 1 {
				fails[c] = s.putSize(ctx, key(i), size)
			}
		})
	}
	wg.Wait()
	return errors.Join(fails...)
}

func deleteMany(ctx context.Context, s *set, _ *client, i int) error {
	keys := make(chan minio.ObjectInfo, many)
	for j := range many {
		keys <- minio.ObjectInfo{Key: s.ofMany(i*many + j)}
	}
	close(keys)
	var first error
	for e := range s.r.core.Client.RemoveObjects(ctx, s.r.o.Bucket, keys, minio.RemoveObjectsOptions{}) {
		if first == nil {
			first = e.Err
		}
	}
	return first
}

// fill fills p with incompressible data.
func fill(p []byte, seed uint64) {
	var key [32]byte
	key[0], key[1] = byte(seed), byte(seed>>8)
	rand.NewChaCha8(key).Read(p)
}
