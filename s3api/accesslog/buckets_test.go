package accesslog

import (
	"context"
	"errors"
	"regexp"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/s3api"
)

// logged returns a bucket with the given access logging configuration.
func logged(id uint64, name string, l bucket.Logging) *bucket.Bucket {
	return &bucket.Bucket{ID: id, Name: name, Owner: "79a5", Config: bucket.Parse(map[string][]byte{bucket.LoggingDocument: l.Encode()})}
}

// delivered records the delivered logs by bucket and key.
type delivered struct {
	mu   sync.Mutex // guards the fields below
	logs map[string]string
	fail error
}

// take returns the logs delivered since the last call.
func (d *delivered) take() map[string]string {
	d.mu.Lock()
	defer d.mu.Unlock()
	logs := d.logs
	d.logs = map[string]string{}
	return logs
}

// refuse makes later deliveries fail with err, or succeed if err is nil.
func (d *delivered) refuse(err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.fail = err
}

func (d *delivered) deliver(_ context.Context, x *s3api.Delivery) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.fail == nil {
		d.logs[x.Target+"/"+x.Key] += string(x.Body)
	}
	return d.fail
}

func requestTo(b *bucket.Bucket, key string) *s3api.Record {
	r := record()
	r.Found, r.Bucket, r.Key, r.BucketOwner, r.Start = b, b.Name, key, b.Owner, time.Now()
	return r
}

func TestBucketLogDelivery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		to := &delivered{logs: map[string]string{}}
		b := NewBuckets(Config{Deliver: to.deliver, Account: func(string) string { return "111122223333" }, Region: "us-east-1"})
		ctx, stop := context.WithCancel(t.Context())
		done := make(chan struct{})
		go func() { b.Run(ctx); close(done) }()
		pass := func(d time.Duration) {
			time.Sleep(d)
			synctest.Wait()
		}

		photos := logged(1, "photos", bucket.Logging{Target: "logs", Prefix: "photos/"})
		music := logged(2, "music", bucket.Logging{Target: "logs", Partitioned: bucket.ByEventTime})
		silent := &bucket.Bucket{ID: 3, Name: "silent"}
		b.Observe(ctx, requestTo(photos, "one"))
		b.Observe(ctx, requestTo(silent, "nothing"))
		copied := requestTo(photos, "target-of-the-copy")
		copied.Operation, copied.URI = "CopyObject", "/photos/target-of-the-copy"
		copied.Touched = []s3api.Touched{{Operation: "GetObject", Bucket: "music", Key: "song", Status: 200, Found: music}, {Operation: "GetObject", Bucket: "silent", Key: "song", Found: silent}}
		b.Observe(ctx, copied)
		pass(4 * time.Minute)
		if logs := to.take(); len(logs) != 0 {
			t.Errorf("written too early: %v", logs)
		}
		pass(2 * time.Minute)
		logs := to.take()
		if len(logs) != 2 {
			t.Fatalf("%d logs, want 2: %v", len(logs), logs)
		}
		for name, lines := range logs {
			switch {
			case regexp.MustCompile(`^logs/photos/2000-01-01-00-05-00-[0-9A-F]{16}$`).MatchString(name):
				if strings.Count(lines, "\n") != 2 || strings.Contains(lines, "music") || !strings.Contains(lines, " REST.GET.OBJECT one ") {
					t.Errorf("the log of photos: %s", lines)
				}
			case regexp.MustCompile(`^logs/111122223333/us-east-1/music/2000/01/01/2000-01-01-00-00-00-[0-9A-F]{16}$`).MatchString(name):
				if strings.Count(lines, "\n") != 1 || strings.Contains(lines, "photos") || !strings.Contains(lines, "79a5 music ") || !strings.Contains(lines, " REST.COPY.OBJECT_GET song ") {
					t.Errorf("the log of music: %s", lines)
				}
			default:
				t.Errorf("a log is called %s", name)
			}
		}

		// After a temporary failure, lines are retained and written once. After a denial, they are
		// dropped.
		to.refuse(errors.New("later"))
		b.Observe(ctx, requestTo(photos, "two"))
		pass(6 * time.Minute)
		b.Observe(ctx, requestTo(photos, "three"))
		to.refuse(nil)
		pass(6 * time.Minute)
		if logs := to.take(); len(logs) != 2 || b.Lost() != 0 {
			t.Errorf("%d lines are lost; logs: %v", b.Lost(), logs)
		}
		stop()
		<-done
		to.refuse(auth.ErrDenied)
		b.Observe(ctx, requestTo(photos, "four"))
		b.Flush(ctx)
		if to.refuse(nil); b.Lost() != 1 || b.size != 0 {
			t.Errorf("%d lines are lost, want 1; %d bytes are left", b.Lost(), b.size)
		}
		b.Flush(ctx)
		if logs := to.take(); len(logs) != 0 {
			t.Errorf("dropped lines were written: %v", logs)
		}

		// Lines that exceed the memory limit are dropped.
		b.maxBytes = 1 << 10
		for range 10 {
			b.Observe(ctx, requestTo(photos, "key"))
		}
		if b.size > b.maxBytes+1<<10 || b.Lost() < 5 {
			t.Errorf("%d bytes are buffered, and %d lines were dropped", b.size, b.Lost())
		}
	})
}
