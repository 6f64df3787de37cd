package integration

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/s3"
)

func TestSlowClientsInOneGiB(t *testing.T) {
	needLong(t, "opens 2,500 connections and moves 6 GiB")
	s := newServer(t, 12, "--profile", "8+4")
	group := s.limitMemory(t, gib)
	s.start()
	surviveSlowClients(t, s, s, group)
}

func TestSlowClientsThroughAGatewayInOneGiB(t *testing.T) {
	needLong(t, "opens 2,500 connections and moves 6 GiB")
	var nodes []*member
	for i := range 4 {
		if i == 0 {
			nodes = append(nodes, newMember(t, "server", 3, nil, "z0", "--expect", "4", "--profile", "8+4"))
		} else {
			nodes = append(nodes, newMember(t, "server", 3, nodes[0], fmt.Sprint("z", i)))
		}
		nodes[i].limitMemory(t, gib)
		nodes[i].launch()
		poll(t, time.Minute, 10*time.Millisecond, "the cluster secret", func() error {
			_, err := os.Stat(nodes[0].secret)
			return err
		})
	}
	for _, m := range nodes {
		poll(t, 2*time.Minute, 100*time.Millisecond, "the first layout", func() error { return m.probe("/-/ready") })
	}
	gateway := newMember(t, "gateway", 0, nodes[0], "z9")
	group := gateway.limitMemory(t, gib)
	gateway.start()
	surviveSlowClients(t, gateway.server, nodes[0].server, group)
	for _, m := range nodes {
		if err := m.probe("/-/ready"); err != nil {
			t.Errorf("node %s: %v", m.addr, err)
		}
		t.Logf("node %s: at most %d MiB resident", m.addr, m.highWater()/mib)
	}
}

// slowClient is a connection with one request, whose body or response does not move until the test
// releases it.
type slowClient struct {
	conn   net.Conn
	reader *bufio.Reader
}

// dialSlowClient sends the request on a new connection, which is closed when ctx is done.
func dialSlowClient(ctx context.Context, t *testing.T, addr, request string) slowClient {
	t.Helper()
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	context.AfterFunc(ctx, func() { conn.Close() })
	if err := conn.SetDeadline(time.Now().Add(20 * time.Minute)); err != nil {
		t.Fatal(err)
	}
	if _, err := io.WriteString(conn, request); err != nil {
		t.Fatal(err)
	}
	return slowClient{conn, bufio.NewReader(conn)}
}

// admitted reads the header of the next response. It returns nil if the server has sent a retryable
// error, and fails the test unless the status is the expected one.
func (c slowClient) admitted(t *testing.T, status int) *http.Response {
	resp, err := http.ReadResponse(c.reader, nil)
	switch {
	case err != nil:
		t.Errorf("a slow client got no response: %v", err)
	case resp.StatusCode == status:
		return resp
	case resp.StatusCode != http.StatusServiceUnavailable || resp.Header.Get("Retry-After") == "":
		t.Errorf("a slow client got %s", resp.Status)
	}
	return nil
}

// surviveSlowClients sends 2,000 paused downloads and 500 slow uploads of one account to s, which runs
// in the given control group. Accounts are created on operator.
func surviveSlowClients(t *testing.T, s, operator *server, group string) {
	ctx, bucket := t.Context(), s.bucket(t, "video")
	once := func(o *s3.Options) { o.RetryMaxAttempts = 1 }
	own, keys := s.s3(once), operator.tenant("other").keys()
	other := s.s3(once, func(o *s3.Options) {
		o.Credentials = credentials.NewStaticCredentialsProvider(keys.access, keys.secret, "")
	})
	poll(t, time.Minute, 100*time.Millisecond, "the other account's bucket", func() error {
		_, err := other.CreateBucket(ctx, &s3.CreateBucketInput{Bucket: aws.String("other")})
		return err
	})
	film, archive := newBody(1, 6*mib), newBody(2, gib)
	if err := errors.Join(putStream(ctx, own, bucket, "film", film), putStream(ctx, other, "other", "archive", archive)); err != nil {
		t.Fatal(err)
	}
	content := film.bytes()

	var probing, clients sync.WaitGroup
	var probes, answered, downloads, uploads atomic.Int64
	release, finished := make(chan struct{}), make(chan struct{})
	resume := sync.OnceFunc(func() { close(release) })
	defer probing.Wait()
	defer close(finished)
	defer clients.Wait()
	defer resume()
	connected, disconnect := context.WithCancel(ctx)
	defer disconnect() // After a fatal error, clients may still be waiting for a response.
	probing.Go(func() {
		for {
			_, headErr := own.HeadObject(ctx, &s3.HeadObjectInput{Bucket: &bucket, Key: aws.String("film")})
			_, listErr := own.ListObjectsV2(ctx, &s3.ListObjectsV2Input{Bucket: &bucket})
			if err := errors.Join(headErr, listErr, s.probe("/-/live"), s.probe("/-/ready")); err != nil {
				t.Errorf("a probe failed while slow clients were connected: %v", err)
			}
			probes.Add(1)
			select {
			case <-finished:
				return
			case <-time.After(200 * time.Millisecond):
			}
		}
	})

	download := func(c slowClient) {
		resp := c.admitted(t, http.StatusOK)
		if answered.Add(1); resp == nil {
			return
		}
		<-release
		buf := make([]byte, 64*kib)
		for at := 0; at < len(content); at += len(buf) {
			if _, err := io.ReadFull(resp.Body, buf); err != nil || !bytes.Equal(buf, content[at:at+len(buf)]) {
				t.Errorf("a download failed or differs at offset %d: %v", at, err)
				return
			}
		}
		downloads.Add(1)
	}
	upload := func(c slowClient, key string) {
		resp := c.admitted(t, http.StatusContinue)
		if answered.Add(1); resp == nil {
			return
		}
		for at, step := 0, 3*mib; at < len(content); at += step { // It fills a stripe, and then trickles.
			if at > 0 {
				select {
				case <-release:
					step = len(content) - at
				case <-time.After(2 * time.Second):
					step = kib
				}
			}
			if _, err := c.conn.Write(content[at : at+step]); err != nil {
				t.Errorf("upload %s: %v", key, err)
				return
			}
		}
		if c.admitted(t, http.StatusOK) == nil {
			t.Errorf("upload %s failed after its admission", key)
		}
		uploads.Add(1)
	}
	path := func(method, key string) string {
		return strings.TrimPrefix(s.presigned(t, method, bucket, key), s.url())
	}
	get := fmt.Sprintf("GET %s HTTP/1.1\r\nHost: %s\r\n\r\n", path(http.MethodGet, "film"), s.addr)
	const total = 2500
	for i := range total {
		// Only an eighth of the connections is reserved for requests that have not reached the budget
		// yet. A gateway must first read the object's record from the nodes, so let it catch up.
		if i%100 == 0 {
			poll(t, time.Minute, 10*time.Millisecond, "the requests to reach the budget", func() error {
				responses := answered.Load()
				waiting, err := s.metric("ostraka_budget_waiting_streams")
				if pending := int64(i) - responses - int64(waiting); err == nil && pending > 0 {
					err = fmt.Errorf("%d requests are neither queued nor finished", pending)
				}
				return err
			})
		}
		if i%5 != 4 {
			c := dialSlowClient(connected, t, s.addr, get)
			clients.Go(func() { download(c) })
			continue
		}
		key := fmt.Sprint("upload/", i)
		c := dialSlowClient(connected, t, s.addr, fmt.Sprintf("PUT %s HTTP/1.1\r\nHost: %s\r\nContent-Length: %d\r\nExpect: 100-continue\r\n\r\n",
			path(http.MethodPut, key), s.addr, len(content)))
		clients.Go(func() { upload(c, key) })
	}
	poll(t, time.Minute, 100*time.Millisecond, "a response to every request", func() error {
		if n := answered.Load(); n < total {
			return fmt.Errorf("%d of %d requests have a response", n, total)
		}
		return nil
	})

	began := time.Now()
	fetch(t, other, "other", "archive", archive)
	t.Logf("the other account's download of 1 GiB took %v", time.Since(began))
	for _, share := range []string{"downloads", "uploads"} {
		if n, err := s.metric("ostraka_budget_rejected_total", `share="`+share+`"`); err != nil || n == 0 {
			t.Errorf("the metrics count %v rejected %s, %v", n, share, err)
		}
	}
	if s == operator {
		if out, _, err := s.operate(rootPair, "info"); err != nil || !strings.Contains(out, "the share `downloads`") {
			t.Errorf("the status does not report the exhaustion: %v\n%s", err, out)
		}
	}
	resume()
	clients.Wait()

	t.Logf("%d downloads and %d uploads finished beside %d rounds of probes; at most %d MiB resident", downloads.Load(), uploads.Load(), probes.Load(), s.highWater()/mib)
	if downloads.Load() < 500 || uploads.Load() < 32 {
		t.Error("want at least 500 downloads and 32 uploads")
	}
	list, err := own.ListObjectsV2(ctx, &s3.ListObjectsV2Input{Bucket: &bucket, Prefix: aws.String("upload/")})
	if err != nil || int64(len(list.Contents)) != uploads.Load() {
		t.Fatalf("listing the uploads: %+v, %v", list, err)
	}
	for _, o := range list.Contents {
		fetch(t, own, bucket, *o.Key, film)
	}
	if n, err := s.metric("ostraka_damaged_shards_total"); err != nil || n != 0 {
		t.Errorf("%v shards count as damaged, %v", n, err)
	}
	// Version 1 of control groups does not count socket buffers toward the limit.
	for _, name := range []string{"memory.peak", "memory.max_usage_in_bytes"} {
		if text, err := os.ReadFile(filepath.Join(group, name)); err == nil {
			t.Logf("%s, with the page cache: %s", name, bytes.TrimSpace(text))
		}
	}
}
