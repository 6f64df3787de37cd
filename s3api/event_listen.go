package s3api

import (
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/live"
	"github.com/ostraka/ostraka/object"
)

// This file implements ListenBucketNotification and ListenNotification, the MinIO extensions behind
// `mc watch`. The response is an endless sequence of JSON lines; see event_listen_format.go.

// The actions that listeners need.
const (
	listenBucketAction  = "s3:ListenBucketNotification"
	listenAccountAction = "s3:ListenNotification"
)

const (
	defaultPing = 10 * time.Second
	maxPing     = time.Hour
)

var listenParams = []string{"prefix", "suffix", "ping"}

// ChangeFeed provides the changes that all processes of the cluster commit.
type ChangeFeed interface {
	// HasListeners reports whether changes to a bucket are published. It must be cheap.
	HasListeners(b *bucket.Bucket) bool
	// Listen opens a stream of object.Change entries for a caller of the given account. The request
	// stops counting as a running request until done is called.
	Listen(ctx context.Context, account string, f *ListenFilter, g *auth.Grant) (s *live.Stream, done func(), err error)
}

// ListenFilter selects the changes for a listener.
type ListenFilter struct {
	// Bucket and BucketID identify the bucket. If they are zero, all buckets of Owner are selected.
	Bucket   string   `json:"bucket,omitempty"`
	BucketID uint64   `json:"bucket_id,omitempty"`
	Owner    string   `json:"owner"` // canonical ID
	Prefix   string   `json:"prefix,omitempty"`
	Suffix   string   `json:"suffix,omitempty"`
	Events   []string `json:"events"` // names that may end in *
}

// Match reports whether the filter selects a change to one of its buckets.
func (f *ListenFilter) Match(c *object.Change) bool {
	if f.Bucket != "" && c.BucketID != f.BucketID {
		return false
	}
	if c.Key != "" && !bucket.MatchesMinIOFilter(c.Key, f.Prefix, f.Suffix) {
		return false
	}
	names := [...]string{c.Name, listenName(c)}
	return slices.ContainsFunc(f.Events, func(pattern string) bool {
		kind, all := strings.CutSuffix(strings.TrimPrefix(pattern, "s3:"), "*")
		return slices.ContainsFunc(names[:], func(name string) bool { return name == kind || all && strings.HasPrefix(name, kind) })
	})
}

// Access returns the action and the resource that a listener with this filter must be allowed.
func (f *ListenFilter) Access() (auth.Action, auth.Resource) {
	if f.Bucket == "" {
		return listenAccountAction, auth.Resource{ARN: bucketARN("*"), Owner: f.Owner}
	}
	return listenBucketAction, auth.Resource{ARN: bucketARN(f.Bucket), Owner: f.Owner}
}

// parseListen parses the parameters of a listen request.
func parseListen(q query) (f *ListenFilter, ping time.Duration, err error) {
	f, ping = &ListenFilter{Prefix: q.get("prefix"), Suffix: q.get("suffix")}, defaultPing
	seen := map[string]bool{}
	for _, p := range q {
		switch {
		case p.name == "events":
			if !slices.Contains(bucket.NotificationEvents, p.value) && !slices.Contains(listenEvents, p.value) {
				return nil, 0, invalid(p.name, p.value, "A specified event is not supported for notifications.")
			}
			if !slices.Contains(f.Events, p.value) {
				f.Events = append(f.Events, p.value)
			}
		case !slices.Contains(listenParams, p.name):
		case seen[p.name]:
			return nil, 0, invalid(p.name, p.value, "The parameter "+p.name+" can be specified only once.")
		case p.name == "ping":
			seconds, err := strconv.ParseUint(p.value, 10, 16)
			if ping = time.Duration(seconds) * time.Second; err != nil || ping == 0 || ping > maxPing {
				return nil, 0, invalid(p.name, p.value, "The ping interval must be between 1 and 3600 seconds.")
			}
		}
		seen[p.name] = true
	}
	return f, ping, nil
}

// listen handles ListenBucketNotification and ListenNotification.
func (h *Handler) listen(c *call) (*response, error) {
	if h.Changes == nil {
		return nil, fail("NotImplemented", "This operation is not implemented.").with("Operation", c.op.name)
	}
	filter, ping, err := parseListen(c.query)
	if err != nil {
		return nil, err
	}
	l := &listener{call: c, buckets: map[uint64]*bucket.Bucket{}}
	q := &accessQuery{c: c}
	if filter.Owner = c.auth.Identity.AccountID; c.level == levelBucket {
		filter.Bucket, filter.BucketID, filter.Owner = c.info.Name, c.info.ID, c.info.Owner
		l.buckets[c.info.ID], q.Bucket = &c.info, &c.info
	}
	q.Identity, q.Keys = &c.auth.Identity, q
	q.Action, q.Resource = filter.Access()
	grant, err := auth.NewGrant(c.ctx, h.Decider, q.AccessRequest)
	if err != nil {
		return nil, err
	}
	ctx, cancel := c.ctx, func() {}
	if c.auth.Presigned && c.auth.Expires > 0 {
		expired := errs.E("s3api.listen", errs.Denied, "the presigned URL has expired")
		ctx, cancel = context.WithTimeoutCause(ctx, c.auth.Time.Add(c.auth.Expires).Sub(h.Now()), expired)
	}
	stream, done, err := h.Changes.Listen(ctx, c.auth.Identity.AccountID, filter, grant)
	if err != nil {
		cancel()
		return nil, listenFailure(err)
	}
	closeAll := func() {
		stream.Close()
		done()
		cancel()
	}
	return &response{follow: func() {
		defer closeAll()
		c.setCommonHeaders(c.w.Header())
		live.SetHeaders(c.w.Header(), "text/event-stream")
		c.head(http.StatusOK)
		c.rec.BytesOut = stream.Respond(c.w, live.Format{Line: l.line, Keepalive: ListenLine{}, Interval: ping, End: func(err error) any {
			f := listenFailure(err)
			return ListenLine{Code: f.code, Message: f.text()}
		}})
	}}, nil
}

// hasListeners reports whether the changes that the request makes are published to listeners.
func (c *call) hasListeners() bool {
	return c.h.Changes != nil && (c.op.name == "CreateBucket" || c.h.Changes.HasListeners(&c.info))
}

// listenFailure converts the reason why a stream failed or ended.
func listenFailure(err error) *failure {
	text := errs.Public(err)
	switch errs.KindOf(err) {
	case errs.Denied:
		return fail("AccessDenied", text).because(err)
	case errs.NotFound:
		return fail("NoSuchBucket", "").because(err)
	}
	return fail("SlowDown", text)
}

// listener decides which changes the caller of a listen request may see.
type listener struct {
	call *call
	// buckets holds the last known configuration of each bucket, by ID. It is needed for changes
	// that arrive after their bucket was deleted.
	buckets map[uint64]*bucket.Bucket
}

const maxListenerBuckets = 1024

var errListenerBehind = errs.E("s3api.listen", errs.Busy, "the listener was disconnected because it did not keep up with the changes")

// line converts a message of the stream to a line of the response.
func (l *listener) line(m live.Message) (any, error) {
	switch {
	case m.Dropped > 0:
		return nil, errListenerBehind
	case m.Unreachable != "":
		// The names of processes are for operators only.
		return ListenLine{Message: "a server of the cluster is unreachable; this stream might miss changes made through that server"}, nil
	case m.Entry == nil:
		return nil, nil
	}
	var change object.Change
	if err := json.Unmarshal(m.Entry, &change); err != nil {
		return nil, errs.As("s3api.listen", errs.Internal, err)
	}
	c := l.now()
	if change.Key == "" { // Only the bucket's name is revealed.
		if c.level == levelService && c.allow("s3:ListAllMyBuckets", target{implied: true}) != nil {
			return nil, nil
		}
		return c.listenLine(&change, &bucket.Bucket{Name: change.Bucket}, false), nil
	}
	b, err := l.bucketOf(&change)
	if b == nil || c.allow(listenBucketAction, target{bucket: b}) != nil || !c.mayList(b, change.Key) {
		return nil, err
	}
	// A listing does not reveal the content type or the user metadata.
	record := &object.Info{Owner: change.Owner, ACL: change.ACL, Tags: change.Tags}
	readable := change.ETag != "" && c.allow("s3:GetObject", target{bucket: b, key: change.Key, object: record, implied: true}) == nil
	return c.listenLine(&change, b, readable), nil
}

// now returns a copy of the call for which policies are evaluated as if it had just arrived.
func (l *listener) now() *call {
	c, signed := *l.call, *l.call.auth
	now := c.h.Now()
	signed.Time = signed.Time.Add(now.Sub(c.rec.Start))
	c.auth, c.rec.Start = &signed, now
	return &c
}

// bucketOf returns the bucket of a change, or nil if it was deleted before this listener saw it.
func (l *listener) bucketOf(change *object.Change) (*bucket.Bucket, error) {
	b, err := l.call.h.Store.HeadBucket(l.call.ctx, change.Bucket)
	switch {
	case err == nil && b.ID == change.BucketID:
		if len(l.buckets) >= maxListenerBuckets {
			clear(l.buckets)
		}
		l.buckets[b.ID] = &b
	case err != nil && !errs.Is(err, errs.NotFound):
		return nil, err
	}
	return l.buckets[change.BucketID], nil
}
