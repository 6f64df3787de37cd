// Command client is the S3 client of the service tests. It runs inside the test machine, where starting
// a general client for each request would be too slow.
//
//	client put PREFIX COUNT  uploads objects of mixed sizes
//	client load PREFIX       runs 64 uploads, 64 downloads and 64 listings concurrently
//	client check PREFIX      lists the objects with the prefix, and verifies each
//	client alerts            prints the alerts that are sent to it
//
// The first three print the key of each object that was acknowledged or verified. A key determines its
// object's size and contents.
package main

import (
	"bytes"
	"context"
	"fmt"
	"hash/crc32"
	"io"
	"log"
	"math/rand/v2"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
)

const (
	bucket      = "first"
	concurrency = 64
	largeSize   = 4 << 20 // The concurrent uploads of this size add up to the smaller memory limit.
	maxOffset   = 1 << 20
	// slowDownPause keeps repeated uploads from using up the only processor.
	slowDownPause = 3 * time.Second
)

// sizes covers full copies, inline shards, packs and files.
var sizes = []int{100, 20 << 10, 1 << 10, 600 << 10, 60 << 10, 300, 5 << 10, 3 << 20}

type client struct {
	s3        *minio.Client
	transport *pausingTransport
	pool      []byte // Each object is a range of these bytes.
}

// pausingTransport counts the responses with status 503, and pauses after each. minio-go repeats
// such a request within a second, whereas the AWS SDKs wait for up to 20 seconds.
type pausingTransport struct {
	base     http.RoundTripper
	rejected atomic.Int64
}

func (t *pausingTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	response, err := t.base.RoundTrip(r)
	if err == nil && response.StatusCode == http.StatusServiceUnavailable {
		t.rejected.Add(1)
		time.Sleep(slowDownPause)
	}
	return response, err
}

func main() {
	log.SetFlags(0)
	args := os.Args[1:]
	switch {
	case len(args) == 3 && args[0] == "put":
		count, err := strconv.Atoi(args[2])
		must(err)
		newClient().putMany(args[1], count)
	case len(args) == 2 && args[0] == "load":
		newClient().load(args[1])
	case len(args) == 2 && args[0] == "check":
		c := newClient()
		for _, key := range c.list(args[1]) {
			c.verify(key)
			fmt.Println(key)
		}
	case len(args) == 1 && args[0] == "alerts":
		must(http.ListenAndServe("127.0.0.1:8080", http.HandlerFunc(printRequest)))
	default:
		log.Fatal("usage: client put PREFIX COUNT | load PREFIX | check PREFIX | alerts")
	}
}

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func printRequest(_ http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	log.Printf("%s (error: %v)", body, err)
}

func newClient() *client {
	transport := &pausingTransport{base: &http.Transport{MaxIdleConnsPerHost: 3 * concurrency, IdleConnTimeout: 10 * time.Second}}
	s3, err := minio.New("127.0.0.1:9000", &minio.Options{
		Creds:      credentials.NewEnvAWS(),
		Region:     "us-east-1",
		Transport:  transport,
		MaxRetries: 100, // A server with little memory responds with SlowDown.
	})
	must(err)
	c := &client{s3: s3, transport: transport, pool: make([]byte, largeSize+maxOffset)}
	_, err = rand.NewChaCha8([32]byte{}).Read(c.pool)
	must(err)
	return c
}

// contents returns the bytes of the object with a key of the form PREFIX/NUMBER-SIZE.
func (c *client) contents(key string) []byte {
	size, err := strconv.Atoi(key[strings.LastIndex(key, "-")+1:])
	must(err)
	offset := int(crc32.ChecksumIEEE([]byte(key)) % maxOffset)
	return c.pool[offset : offset+size]
}

func (c *client) put(prefix string, number, size int) string {
	key := fmt.Sprintf("%s/%d-%d", prefix, number, size)
	options := minio.PutObjectOptions{DisableContentSha256: true, DisableMultipart: true}
	if _, err := c.s3.PutObject(context.Background(), bucket, key, bytes.NewReader(c.contents(key)), int64(size), options); err != nil {
		log.Fatalf("PUT %s: %v", key, err)
	}
	fmt.Println(key)
	return key
}

// putMany creates the bucket if it is missing, and uploads objects, four at a time.
func (c *client) putMany(prefix string, count int) (keys []string) {
	exists, err := c.s3.BucketExists(context.Background(), bucket)
	must(err)
	if !exists {
		must(c.s3.MakeBucket(context.Background(), bucket, minio.MakeBucketOptions{}))
	}

	keys = make([]string, count)
	var next atomic.Int64
	var wg sync.WaitGroup
	for range 4 {
		wg.Go(func() {
			for i := int(next.Add(1)) - 1; i < count; i = int(next.Add(1)) - 1 {
				keys[i] = c.put(prefix, i, sizes[i%len(sizes)])
			}
		})
	}
	wg.Wait()
	return keys
}

func (c *client) verify(key string) {
	body, _, _, err := minio.Core{Client: c.s3}.GetObject(context.Background(), bucket, key, minio.GetObjectOptions{})
	if err != nil {
		log.Fatalf("GET %s: %v", key, err)
	}
	defer body.Close()

	buffer := make([]byte, 128<<10)
	for rest := c.contents(key); ; {
		n, err := body.Read(buffer)
		if !bytes.HasPrefix(rest, buffer[:n]) {
			log.Fatalf("GET %s: the contents are wrong", key)
		}
		rest = rest[n:]
		if err == io.EOF && len(rest) == 0 {
			return
		}
		if err != nil {
			log.Fatalf("GET %s: %d bytes are missing: %v", key, len(rest), err)
		}
	}
}

func (c *client) list(prefix string) (keys []string) {
	for object := range c.s3.ListObjectsIter(context.Background(), bucket, minio.ListObjectsOptions{Prefix: prefix, Recursive: true}) {
		must(object.Err)
		keys = append(keys, object.Key)
	}
	return keys
}

// load starts all requests at the same time, and exits if any fails or returns a wrong result.
func (c *client) load(prefix string) {
	existing := c.putMany(prefix+"/small", 2*len(sizes))
	var large []string
	for i := range 4 {
		large = append(large, c.put(prefix+"/read", i, largeSize))
	}

	var uploaders, downloaders, listers atomic.Int64 // those that have finished
	started := time.Now()
	report := func() {
		log.Printf("after %.0f s, %d uploaders, %d downloaders and %d listers have finished, and %d requests were rejected with 503",
			time.Since(started).Seconds(), uploaders.Load(), downloaders.Load(), listers.Load(), c.transport.rejected.Load())
	}
	go func() { // It ends with the process. Its reports distinguish a slow server from a stuck one.
		for range time.Tick(20 * time.Second) {
			report()
		}
	}()

	var wg sync.WaitGroup
	for i := range concurrency {
		wg.Go(func() {
			c.put(prefix+"/large", i, largeSize)
			c.put(prefix+"/mixed", i, sizes[i%len(sizes)])
			uploaders.Add(1)
		})
		wg.Go(func() {
			c.verify(large[i%len(large)])
			c.verify(existing[i%len(existing)])
			downloaders.Add(1)
		})
		wg.Go(func() {
			listed := c.list(prefix)
			if slices.ContainsFunc(existing, func(key string) bool { return !slices.Contains(listed, key) }) {
				log.Fatalf("a listing omits objects: %q", listed)
			}
			listers.Add(1)
		})
	}
	wg.Wait()
	report()
}
