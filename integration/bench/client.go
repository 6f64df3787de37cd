package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
)

// requestTimeout is the time after which a timed request counts as failed.
const requestTimeout = time.Minute

// onlyKey is the key of the one object in a client's bucket.
const onlyKey = "key"

// client sends S3 requests to one node over HTTP, and does not retry them. It is used for workloads
// that involve several nodes, which `ostraka bench` cannot generate.
type client struct{ *minio.Client }

func newClients(endpoints []string) (all []client, err error) {
	for _, endpoint := range endpoints {
		c, err := minio.New(strings.TrimPrefix(endpoint, "http://"), &minio.Options{
			Creds:      credentials.NewStaticV4(accessKey, secretKey, ""),
			Region:     "us-east-1",
			MaxRetries: 1,
			Transport:  &http.Transport{MaxIdleConnsPerHost: oneKeyWriters, IdleConnTimeout: idlePeriod / 2},
		})
		if err != nil {
			return nil, err
		}
		all = append(all, client{c})
	}
	return all, nil
}

// createBucket returns once the bucket exists and the client's node accepts writes to it.
func (c client) createBucket(ctx context.Context, bucket string) error {
	return until(ctx, "the bucket "+bucket, func(ctx context.Context) error {
		err := c.MakeBucket(ctx, bucket, minio.MakeBucketOptions{})
		if err != nil && minio.ToErrorResponse(err).Code != minio.BucketAlreadyOwnedByYou {
			return err
		}
		return c.put(ctx, bucket, 100<<10)
	})
}

func (c client) put(ctx context.Context, bucket string, size int64) error {
	_, err := c.PutObject(ctx, bucket, onlyKey, randomData(int(size)), size, minio.PutObjectOptions{DisableContentSha256: true})
	return err
}

func (c client) get(ctx context.Context, bucket string) error {
	body, _, _, err := minio.Core{Client: c.Client}.GetObject(ctx, bucket, onlyKey, minio.GetObjectOptions{})
	if err != nil {
		return err
	}
	defer body.Close()
	_, err = io.Copy(io.Discard, body)
	return err
}

func (c client) list(ctx context.Context, bucket string) error {
	for o := range c.ListObjectsIter(ctx, bucket, minio.ListObjectsOptions{Recursive: true}) {
		if o.Err != nil {
			return o.Err
		}
	}
	return ctx.Err()
}

// timeRequest returns a phase that consists of one request.
func timeRequest(ctx context.Context, send func(context.Context) error) phase {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	start := time.Now()
	err := send(ctx)
	p := phase{P50: float64(time.Since(start).Microseconds())}
	if err != nil {
		fmt.Fprintln(os.Stderr, "a request failed:", err)
		p.Errors = 1
	} else {
		p.Ops = 1
	}
	return p
}

// fetch returns the body of an anonymous GET, or an error unless the status is 200.
func fetch(ctx context.Context, url string) (string, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return "", err
	}
	response, err := (&http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: requestTimeout}).Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return "", fmt.Errorf("%s: %s", url, response.Status)
	}
	body, err := io.ReadAll(response.Body)
	return string(body), err
}

// admin runs `ostraka admin` against an endpoint, and returns its output.
func (b *testbed) admin(ctx context.Context, endpoint string, args ...string) ([]byte, error) {
	cmd := exec.CommandContext(ctx, b.binary, append(append([]string{"admin"}, args...), "--endpoint", endpoint)...)
	var stderr bytes.Buffer
	cmd.Env = b.environ()
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("admin %v: %w: %s%s", args, err, out, &stderr)
	}
	return out, nil
}
