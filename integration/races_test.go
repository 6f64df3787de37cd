package integration

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
)

// TestFaultDuringConcurrentCreates makes 100 clients create each key with If-None-Match: *. Without
// a fault, exactly one gets 200. If the process is killed, at most one does. The key then holds the
// data of one of the clients, which must be the successful client if there is one.
func TestFaultDuringConcurrentCreates(t *testing.T) {
	t.Parallel()
	rounds := 4
	if *long && !testing.Short() {
		rounds = 100
	}
	const clients = 100
	s := start(t, 4)
	bucket := s.bucket(t, "races")
	c, rng := s.s3(), random(80)
	killed, without := 0, 0
	for round := range rounds {
		key := fmt.Sprintf("key-%d", round)
		kill := round%2 == 1
		var won, lost, unanswered atomic.Int64
		var winner atomic.Int64
		var wg sync.WaitGroup
		for i := range clients {
			wg.Go(func() {
				ctx, cancel := context.WithTimeout(t.Context(), callTimeout)
				defer cancel()
				_, err := c.PutObject(ctx, &s3.PutObjectInput{Bucket: &bucket, Key: &key, IfNoneMatch: aws.String("*"), Body: bytes.NewReader([]byte(strconv.Itoa(i)))})
				switch status := status(err); {
				case err == nil:
					won.Add(1)
					winner.Store(int64(i))
				case status == http.StatusPreconditionFailed || status == http.StatusConflict:
					lost.Add(1)
				default:
					unanswered.Add(1)
					if !kill {
						t.Errorf("%s, client %d: %v, want 200 or 412", key, i, err)
					}
				}
			})
		}
		if kill {
			moment := time.NewTimer(time.Duration(rng.IntN(150)) * time.Millisecond)
			<-moment.C
			s.kill()
		}
		wg.Wait()
		if kill {
			killed++
			s.start()
		}
		if n := won.Load(); n > 1 || n == 0 && !kill {
			t.Errorf("%s: %d conditional creates succeeded, want 1 (killed: %v)", key, n, kill)
		}
		if won.Load() == 0 {
			without++
		}
		got, _, err := getOrAbsent(t, c, bucket, key)
		switch {
		case err != nil:
			t.Errorf("GET %s: %v", key, err)
		case won.Load() == 1 && string(got) != strconv.FormatInt(winner.Load(), 10):
			t.Errorf("%s contains %q, but the create of client %d succeeded", key, got, winner.Load())
		case won.Load() == 0 && lost.Load() > 0 && got == nil:
			t.Errorf("%s is absent, but %d creates failed because it exists", key, lost.Load())
		}
	}
	t.Logf("%d rounds of %d clients, %d with a kill, %d without a successful create", rounds, clients, killed, without)
}

// TestFaultDuringCompareAndSwap makes clients increment a counter with If-Match while a drive goes
// offline and returns. The final value must equal the number of successes.
func TestFaultDuringCompareAndSwap(t *testing.T) {
	t.Parallel()
	each := 25
	if *long && !testing.Short() {
		each = 400
	}
	s := start(t, 4)
	bucket, key := s.bucket(t, "counter"), "n"
	c := s.s3()
	put(t, c, bucket, key, []byte("0"))
	var raised, conflicts, unclear atomic.Int64
	var wg sync.WaitGroup
	for range 6 {
		wg.Go(func() {
			for done := 0; done < each; {
				got, tag, err := getOrAbsent(t, c, bucket, key)
				if err != nil || got == nil {
					if status(err) != http.StatusServiceUnavailable {
						t.Errorf("GET: %q, %v", got, err)
						return
					}
					continue
				}
				n, err := strconv.Atoi(string(got))
				if err != nil {
					t.Errorf("the counter is %q, want a number", got)
					return
				}
				ctx, cancel := context.WithTimeout(t.Context(), callTimeout)
				_, err = c.PutObject(ctx, &s3.PutObjectInput{Bucket: &bucket, Key: &key, IfMatch: &tag, Body: bytes.NewReader([]byte(strconv.Itoa(n + 1)))})
				cancel()
				switch status := status(err); {
				case err == nil:
					raised.Add(1)
					done++
				case status == http.StatusPreconditionFailed || status == http.StatusConflict:
					conflicts.Add(1)
				case status == http.StatusServiceUnavailable:
					unclear.Add(1) // The write may have taken effect.
					done++
				default:
					t.Errorf("PUT of %d: %v", n+1, err)
					return
				}
			}
		})
	}
	stop := make(chan struct{})
	go func() { wg.Wait(); close(stop) }()
	for i, rng := 0, random(81); ; i++ {
		drive := rng.IntN(4)
		s.takeDrive(drive)
		s.waitOnline(3)
		s.returnDrive(drive)
		s.waitOnline(4)
		select {
		case <-stop:
			got, _, err := getOrAbsent(t, c, bucket, key)
			if err != nil {
				t.Fatal(err)
			}
			n, err := strconv.ParseInt(string(got), 10, 64)
			if low, high := raised.Load(), raised.Load()+unclear.Load(); err != nil || n < low || n > high {
				t.Errorf("the counter is %q after %d successes and %d requests whose outcome is unknown", got, low, high-low)
			}
			t.Logf("%d successes, %d conflicts, %d unknown outcomes, %d drive outages: the counter is %d",
				raised.Load(), conflicts.Load(), unclear.Load(), i+1, n)
			return
		default:
		}
	}
}

// getOrAbsent returns a small object and its ETag, or nil if it does not exist.
func getOrAbsent(t *testing.T, c *s3.Client, bucket, key string) (body []byte, tag string, err error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), callTimeout)
	defer cancel()
	o, err := c.GetObject(ctx, &s3.GetObjectInput{Bucket: &bucket, Key: &key})
	if status(err) == http.StatusNotFound {
		return nil, "", nil
	}
	if err != nil {
		return nil, "", err
	}
	body, err = readWhole(o.Body, aws.ToInt64(o.ContentLength))
	return body, aws.ToString(o.ETag), err
}
