// Package audit writes the audit log: one line of JSON for each request that changes the cluster's
// configuration or identities, or that fails to sign in. The APIs decide which requests to audit.
//
// The entry of a successful request is never suppressed. The entries of failed requests are limited
// in number and size, so that a flood of them can neither fill the disk quickly nor displace other
// entries.
package audit

import (
	"context"
	"encoding/json"
	"io"
	"log/slog"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
)

// Done is the Result of a successful request.
const Done = "done"

// Entry is one line of the audit log. It must not contain secrets.
type Entry struct {
	Time time.Time `json:"time"` // arrival time of the request
	// Action is the path of an admin route, such as drives/replace, or a service and an operation,
	// such as iam:CreateUser.
	Action    string `json:"action"`
	Remote    string `json:"remote_ip"` // client address, as reported by trusted proxies
	AccessKey string `json:"access_key,omitempty"`
	// Principal is the authenticated caller. It is omitted if authentication failed.
	Principal string `json:"principal,omitempty"`
	// Via is the action on whose behalf the server made this change, such as state/apply.
	Via       string          `json:"via,omitempty"`
	Request   json.RawMessage `json:"request,omitempty"`  // the parameters, without secrets
	Response  json.RawMessage `json:"response,omitempty"` // what the request created or changed
	Truncated bool            `json:"truncated,omitempty"`
	DryRun    bool            `json:"dry_run,omitempty"` // true if the request was a dry run
	Result    string          `json:"result"`            // Done, or the error kind
	Status    int             `json:"status"`            // HTTP status of the response
	Code      string          `json:"code,omitempty"`    // AWS error code
	Error     string          `json:"error,omitempty"`
	Took      float64         `json:"took_seconds"`
	UserAgent string          `json:"user_agent,omitempty"`
	RequestID string          `json:"request_id,omitempty"`
	// Suppressed is set only in a summary. It counts failed requests that have no entry.
	Suppressed int `json:"suppressed,omitempty"`

	// SignIn marks a request that presents credentials in order to get a session. Failed sign-ins
	// have their own limit.
	SignIn bool `json:"-"`
}

// SetStatus sets Status, and the Result that corresponds to it.
func (e *Entry) SetStatus(status int) {
	kind, known := kinds[status]
	switch e.Status = status; {
	case status < http.StatusBadRequest:
		e.Result = Done
	case known:
		e.Result = kind.String()
	case status < http.StatusInternalServerError:
		e.Result = errs.Invalid.String()
	default:
		e.Result = errs.Internal.String()
	}
}

var kinds = map[int]errs.Kind{
	http.StatusForbidden: errs.Denied, http.StatusNotFound: errs.NotFound, http.StatusConflict: errs.Conflict,
	http.StatusPreconditionFailed: errs.Precondition, http.StatusNotImplemented: errs.Unsupported,
	http.StatusServiceUnavailable: errs.Unavailable, http.StatusInsufficientStorage: errs.Full,
}

type causeKey struct{}

// WithCause returns a context for the work of the request that e describes. Changes that the server
// makes with this context, through its own IAM and S3 handlers, are attributed to e's caller.
func WithCause(ctx context.Context, e *Entry) context.Context {
	return context.WithValue(ctx, causeKey{}, e)
}

// Cause returns the entry that was passed to WithCause, or nil.
func Cause(ctx context.Context) *Entry {
	e, _ := ctx.Value(causeKey{}).(*Entry)
	return e
}

// Log is an audit log. It is safe for concurrent use. A nil *Log discards all entries.
type Log struct {
	to       io.Writer
	logger   *slog.Logger
	failing  atomic.Bool // The last write failed.
	failures failureLimiter
}

// New returns a Log that writes each line to w with one call. It reports write errors to logger.
func New(w io.Writer, logger *slog.Logger) *Log {
	l := &Log{to: w, logger: logger}
	l.failures.write = l.write
	return l
}

// Record writes e, unless e is a failure and the limit on failures has been reached. If ctx has a
// cause, the entry names the caller of that request. Call Record before sending the response.
func (l *Log) Record(ctx context.Context, e *Entry) {
	if l == nil {
		return
	}
	if by := Cause(ctx); by != nil && by != e {
		e.Via, e.Remote, e.AccessKey, e.Principal, e.UserAgent = by.Action, by.Remote, by.AccessKey, by.Principal, by.UserAgent
	}
	failed := e.Result != Done
	if failed && !l.failures.admit(e) {
		return
	}
	if e.redact(); failed {
		e.truncate()
	}
	l.write(e)
}

// Close writes the pending summaries of suppressed failures. It does not close the writer.
func (l *Log) Close() {
	if l != nil {
		l.failures.summarize()
	}
}

func (l *Log) write(e *Entry) {
	raw, err := json.Marshal(e)
	if err == nil {
		_, err = l.to.Write(append(raw, '\n'))
	}
	if err != nil {
		l.logger.Error("failed to write an entry to the audit log",
			"action", e.Action, "access_key", e.AccessKey, "remote", e.Remote, "result", e.Result, "err", err)
	}
	if wasFailing := l.failing.Swap(err != nil); wasFailing && err == nil {
		l.logger.Info("the audit log is writable again")
	}
}
