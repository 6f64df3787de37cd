package streams

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/internal/duration"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/live"
	"github.com/ostraka/ostraka/s3api"
)

const keepaliveInterval = 10 * time.Second

// Observe implements s3api.Observer.
func (s *Service) Observe(_ context.Context, r *s3api.Record) {
	if !s.requests.Active("") {
		return
	}
	q := &adminapi.TraceRequest{
		Time: r.Start.UTC(), ID: r.RequestID, Operation: r.Operation, Method: clientText(r.Method, 16),
		Bucket: clientText(r.Bucket, 128), Key: clientText(r.Key, 1024), Status: r.Status, Code: r.Code,
		Seconds: r.Duration.Seconds(), FirstByte: r.FirstByte.Seconds(), Received: r.BytesIn, Sent: r.BytesOut,
		User: cmp.Or(r.Principal, "anonymous"), AccessKey: r.AccessKey, Client: clientText(r.ClientAddr, 64), UserAgent: clientText(r.UserAgent, 256),
		KeyRejected: r.KeyRejected,
	}
	if strings.HasSuffix(r.Principal, r.Account+":root") { // The record has the long canonical ID.
		q.User = "arn:aws:iam::" + cmp.Or(s.env.IAM.AccountID(r.Account), r.Account) + ":root"
	}
	if r.Status >= http.StatusInternalServerError && r.Status != http.StatusNotImplemented && r.Err != nil {
		q.Error = clientText(r.Err.Error(), 512)
	}
	s.requests.Publish("", q)
}

// signedQuery matches the start of a presigned URL's credentials. They end up in the object key if
// a client escapes the URL's question mark.
var signedQuery = regexp.MustCompile(`(?i)[?&](x-amz-[a-z-]+|awsaccesskeyid|signature)=`)

// clientText returns a copy of at most limit bytes of text, without any credentials.
func clientText(text string, limit int) string {
	text = text[:min(len(text), limit)]
	if strings.Contains(text, "=") {
		if at := signedQuery.FindStringIndex(text); at != nil {
			return text[:at[0]+1] + "REDACTED"
		}
	}
	return strings.Clone(text)
}

// traceFilter selects requests. An empty field matches all requests.
type traceFilter struct {
	Bucket     string        `json:"bucket,omitempty"`
	Prefix     string        `json:"prefix,omitempty"`
	User       string        `json:"user,omitempty"`
	Statuses   []statusRange `json:"statuses,omitempty"`
	Errors     bool          `json:"errors,omitempty"` // all failed requests match, in addition to Statuses
	MinSeconds float64       `json:"min_seconds,omitempty"`
}

// statusRange is a range of HTTP status codes, including both ends.
type statusRange [2]int

func parseTraceFilter(q url.Values) (*traceFilter, error) {
	const op = "streams.Trace"
	f := &traceFilter{Bucket: q.Get("bucket"), Prefix: q.Get("prefix"), User: strings.TrimSpace(q.Get("user"))}
	for _, status := range strings.FieldsFunc(strings.ToLower(q.Get("status")), func(r rune) bool { return r == ',' || r == ' ' }) {
		if status == "error" || status == "errors" {
			f.Errors = true
			continue
		}
		width := 1
		digits, class := strings.CutSuffix(status, "xx")
		if class {
			digits, width = digits+"00", 100
		}
		code, err := strconv.Atoi(digits)
		if err != nil || code < 100 || code > 599 {
			return nil, errs.E(op, errs.Invalid, fmt.Sprintf("invalid status %q: use a code such as 404, a class such as 5xx, or the word \"error\"", status))
		}
		if r := (statusRange{code, code + width - 1}); !slices.Contains(f.Statuses, r) {
			f.Statuses = append(f.Statuses, r)
		}
	}
	if text := strings.TrimSpace(q.Get("min_duration")); text != "" {
		d, err := duration.Parse(text)
		if err != nil || d < 0 {
			return nil, errs.E(op, errs.Invalid, fmt.Sprintf("invalid minimum duration %q: use a value such as 250ms or 2s", text))
		}
		f.MinSeconds = d.Seconds()
	}
	return f, nil
}

func (f *traceFilter) match(r *adminapi.TraceRequest) bool {
	return (f.Bucket == "" || r.Bucket == f.Bucket) && strings.HasPrefix(r.Key, f.Prefix) && r.Seconds >= f.MinSeconds &&
		f.matchStatus(r) && f.matchUser(r)
}

func (f *traceFilter) matchStatus(r *adminapi.TraceRequest) bool {
	return !f.Errors && len(f.Statuses) == 0 || f.Errors && failed(r) ||
		slices.ContainsFunc(f.Statuses, func(s statusRange) bool { return s[0] <= r.Status && r.Status <= s[1] })
}

// failed reports whether a request failed. A long copy can fail after it has sent the status 200.
func failed(r *adminapi.TraceRequest) bool {
	return r.Status >= http.StatusBadRequest || r.Code != "" && r.Status != http.StatusNotModified
}

// matchUser reports whether f.User is the request's ARN, access key ID or account ID, or the name
// of its user, role or session.
func (f *traceFilter) matchUser(r *adminapi.TraceRequest) bool {
	if f.User == "" || f.User == r.User || f.User == r.AccessKey {
		return true
	}
	fields := strings.SplitN(r.User, ":", 6) // arn:aws:SERVICE::ACCOUNT:RESOURCE
	if len(fields) < 6 {
		return false
	}
	path := strings.Split(fields[5], "/")
	return f.User == fields[4] || strings.EqualFold(f.User, path[len(path)-1]) ||
		path[0] == "assumed-role" && len(path) > 1 && strings.EqualFold(f.User, path[1])
}

// runTrace sends the matching requests of this process.
func (s *Service) runTrace(ctx context.Context, filter json.RawMessage, out *live.Writer) error {
	var f traceFilter
	if err := json.Unmarshal(filter, &f); err != nil {
		return errs.As("streams.Trace", errs.Invalid, err)
	}
	return live.Forward(ctx, s.requests.Subscribe("", f.match), out)
}

// trace handles GET trace.
func (s *Service) trace(r *http.Request, id *auth.Identity) (admin.StreamFunc, error) {
	filter, err := parseTraceFilter(r.URL.Query())
	if err != nil {
		return nil, err
	}
	stream, err := s.openAdmin(r, id, traceAction, traceSource, filter)
	if err != nil {
		return nil, err
	}
	return func(w http.ResponseWriter) {
		live.SetHeaders(w.Header(), "application/x-ndjson")
		stream.Respond(w, live.Format{
			Line: traceLine, Keepalive: adminapi.TraceLine{Type: adminapi.TraceKeepalive}, Interval: keepaliveInterval,
			End: func(err error) any { return adminapi.TraceLine{Type: adminapi.TraceEnd, Message: errs.Public(err)} },
		})
	}, nil
}

func traceLine(m live.Message) (any, error) {
	line := adminapi.TraceLine{Type: adminapi.TraceConnected, Process: m.Process, Dropped: m.Dropped, Message: m.Unreachable}
	switch {
	case m.Unreachable != "":
		line.Type = adminapi.TraceUnreachable
	case m.Entry != nil:
		line.Type = adminapi.TraceRequestDone
		if err := json.Unmarshal(m.Entry, &line.Request); err != nil {
			return nil, errs.As("streams.Trace", errs.Internal, err)
		}
	}
	return line, nil
}
