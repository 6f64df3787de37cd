package transport

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"strings"
	"sync/atomic"

	"github.com/ostraka/ostraka/feature/remote"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/object/sse"
	"github.com/ostraka/ostraka/replication/replicate"
	"github.com/ostraka/ostraka/s3api"
)

// destination implements replicate.Destination.
type destination struct {
	*Destinations
	site     *site
	protocol string
}

// transfer is one attempt to deliver a version or a deletion.
type transfer struct {
	*destination
	*replicate.Transfer
	note        note
	encryption  *sse.Settings         // of the source; nil if it is not encrypted
	withoutTags bool                  // the destination has rejected the tags, and the rule drops them
	rejection   *remote.ResponseError // the cause of a permanent failure, if it was a response
	direct      *directUpload         // if set, the data has no source bucket
	condition   http.Header           // if set, the object is replaced or deleted only under this condition
	served      string                // the last s3api.ReplicaServedHeader
}

// note is the stored state of a version's transfer, in object.Mark.Note.
type note struct {
	// Source is the ETag of the data that the note refers to. An append changes it.
	Source string `json:"source,omitempty"`
	Upload string `json:"upload,omitempty"` // ID of the unfinished upload
	// EvenParts means that the version is sent in parts of equal size instead of its original parts.
	EvenParts bool `json:"even,omitempty"`
	// BadUploads counts the uploads whose parts the destination has rejected at their completion.
	BadUploads int `json:"bad,omitempty"`
	// Before is set while a plain request may have added a version. It is the ID of the destination's
	// current version before that request, or "" if there was none.
	Before *string `json:"before,omitempty"`
	// ID and ETag describe the copy that a plain request has created.
	ID   string `json:"id,omitempty"`
	ETag string `json:"etag,omitempty"`
}

// evenSuffix is appended to the stored Source of an upload with EvenParts. A release that does not know
// that field then aborts the upload, instead of resuming it with other part boundaries.
const evenSuffix = " even"

func (n *note) encode() string {
	stored := *n
	if n.EvenParts && n.Upload != "" {
		stored.Source += evenSuffix
	}
	text, _ := json.Marshal(stored) // It contains only strings, numbers and booleans.
	return string(text)
}

// newTransfer returns a transfer with the stored note. A note that is damaged counts as empty.
func (d *destination) newTransfer(of *replicate.Transfer) *transfer {
	t := &transfer{destination: d, Transfer: of}
	if json.Unmarshal([]byte(t.Mark.Note), &t.note) != nil {
		t.note = note{}
	}
	t.note.Source = strings.TrimSuffix(t.note.Source, evenSuffix)
	return t
}

// Identity implements replicate.Destination.
func (d *destination) Identity() replicate.Identity {
	return replicate.Identity{ID: d.site.identity, HasRules: d.site.hasRules}
}

// Ordered implements replicate.Destination. MinIO orders versions by their modification times.
func (d *destination) Ordered() bool { return d.protocol != S3 }

// LatestOnly implements replicate.Destination.
func (d *destination) LatestOnly() bool { return d.protocol == S3 && !d.site.versioned() }

// Send implements replicate.Destination.
func (d *destination) Send(ctx context.Context, of *replicate.Transfer) (string, error) {
	if of.Mark.HasYielded() && !d.Ordered() {
		return of.Mark.Note, nil // Only the tags or the lock have changed, and the version has no copy to update.
	}

	t := d.newTransfer(of)
	if t.note.Source != t.Version.ETag {
		t.abortUpload(ctx)
		t.note = note{Source: t.Version.ETag}
	}
	err := t.sendWithOrWithoutTags(ctx)
	if err == nil && d.Ordered() && t.Version.IsLatest && !t.AttributesOnly {
		err = t.run(ctx, servedCheck{t}.checkServed)
	}
	if err == nil || replicate.IsPermanent(err) || errors.Is(err, replicate.ErrChanged) {
		t.abortUpload(ctx) // An earlier attempt may have left one.
	}
	switch {
	case err != nil:
		return "", err
	case d.protocol != S3:
		return "{}", nil // An empty note would keep the stored one.
	}
	t.note.Before, t.note.BadUploads = nil, 0
	return t.note.encode(), nil
}

func (t *transfer) send(ctx context.Context) (err error) {
	if t.Superseded {
		return nil // An old version would replace the only copy that the destination keeps.
	}
	if t.encryption, err = sse.Parse(t.Version.Encryption); err != nil {
		return sourceError(err)
	}
	switch {
	case t.encryption != nil && t.encryption.Method == sse.Customer:
		return replicate.Permanent("the object is encrypted with a customer-provided key (SSE-C), which the server does not have")
	case t.direct != nil:
		return t.direct.send(ctx, t)
	case t.protocol == Ostraka:
		return replicaTransfer{t}.sendToOstraka(ctx)
	case t.protocol == MinIO:
		return minioTransfer{t}.sendToMinIO(ctx)
	}
	return plainTransfer{t}.sendPlain(ctx)
}

// Delete implements replicate.Destination.
func (d *destination) Delete(ctx context.Context, of *replicate.Transfer) error {
	t := &transfer{destination: d, Transfer: of}
	return t.run(ctx, plainTransfer{t}.deleteCurrent)
}

func (t *transfer) saveNote(ctx context.Context) error { return t.SaveNote(ctx, t.note.encode()) }

// request returns a request for the transfer's key. query holds names and values in turn.
func (t *transfer) request(method string, query ...string) remote.Request {
	r := remote.Request{Method: method, Key: t.Key, Query: url.Values{}, Header: http.Header{}}
	for i := 0; i < len(query); i += 2 {
		r.Query.Set(query[i], query[i+1])
	}
	if t.protocol == Ostraka {
		r.Header.Set(s3api.ReplicaProtocolHeader, s3api.ReplicaProtocol)
	}
	return r
}

// do sends a request whose body, if any, is a Document.
func (t *transfer) do(ctx context.Context, r remote.Request) (*remote.Response, error) {
	return t.paced(ctx, func() (*remote.Response, error) { return t.doOnce(ctx, r) })
}

// paced calls send at the rate that the destination allows, and repeats it after SlowDown.
func (t *transfer) paced(ctx context.Context, send func() (*remote.Response, error)) (resp *remote.Response, err error) {
	interrupted := t.Pacer.Do(ctx, func() bool {
		resp, err = send()
		return remote.IsThrottled(err)
	})
	return resp, cmp.Or(interrupted, err)
}

// changesKey reports whether r can change what the destination serves for the key.
func changesKey(r *remote.Request) bool {
	switch r.Method {
	case http.MethodPut, http.MethodDelete:
		return !r.Query.Has("uploadId")
	case http.MethodPost:
		return r.Query.Has("uploadId")
	}
	return false
}

// isUnanswered reports whether a request that has failed with err may still take effect. A server error
// can come from a proxy that has stopped waiting for the store.
func isUnanswered(err error) bool {
	status := responseOf(err).Status
	return err != nil && !remote.IsThrottled(err) &&
		(status == 0 || status == http.StatusRequestTimeout || status/100 == 5 && status != http.StatusNotImplemented)
}

// doOnce sends a request. A replica request succeeds only if the response confirms the protocol.
func (t *transfer) doOnce(ctx context.Context, r remote.Request) (*remote.Response, error) {
	r = t.withCondition(r)
	var connected atomic.Bool
	resp, err := t.site.Do(httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connected.Store(true) }}), r)
	if connected.Load() && changesKey(&r) && isUnanswered(err) {
		t.Unanswered = true
	}
	confirmed := err == nil && resp.Header.Get(s3api.ReplicaProtocolHeader) == s3api.ReplicaProtocol
	if t.protocol == Ostraka && (err == nil && !confirmed || responseOf(err).Status == http.StatusNotImplemented) {
		t.site.outdated.Store(true)
		return nil, errors.New("the destination did not confirm the replica: check that the remote's URL still leads to the same store")
	}
	if confirmed {
		t.served = resp.Header.Get(s3api.ReplicaServedHeader)
	}
	return resp, err
}

// responseOf returns the error response in err's chain, or an empty one.
func responseOf(err error) *remote.ResponseError {
	if e, ok := errors.AsType[*remote.ResponseError](err); ok {
		return e
	}
	return &remote.ResponseError{}
}

// isMissing reports whether the destination states that a key or version does not exist.
func isMissing(err error) bool {
	code := responseOf(err).Code
	return code == "NoSuchKey" || code == "NoSuchVersion"
}

// run calls deliver, and converts its error into the form that package replicate expects.
//
// Not every store has a distinct error code for an access key that is no longer valid. A rejection is
// therefore permanent only if it occurs twice, and the destination accepts another request in between.
func (t *transfer) run(ctx context.Context, deliver func(context.Context) error) error {
	err := deliver(ctx)
	if rejectsObject(responseOf(err)) {
		if err = t.site.checkReachable(ctx); err == nil {
			if err = deliver(ctx); rejectsObject(responseOf(err)) {
				t.rejection = responseOf(err)
				return replicate.Permanent(t.explainRejection(t.rejection))
			}
		}
	}
	return t.publicError(err)
}

// publicError converts an error into the form that package replicate expects.
func (t *transfer) publicError(err error) error {
	if err == nil || replicate.IsPermanent(err) || errors.Is(err, replicate.ErrChanged) || replicate.IsUnreadable(err) {
		return err
	}
	if code := responseOf(err).Code; code == "NoSuchBucket" || code == "InvalidBucketState" {
		t.site.outdated.Store(true)
	}
	if text := errs.Public(err); text != errs.KindOf(err).String() {
		return errors.New(text)
	}
	return err
}

// rejectsObject reports whether an error response may be caused by the object, and would be repeated.
func rejectsObject(e *remote.ResponseError) bool {
	switch e.Code {
	case "InvalidAccessKeyId", "SignatureDoesNotMatch", "ExpiredToken", "InvalidToken", "RequestTimeTooSkewed", "AuthorizationHeaderMalformed",
		"RequestTimeout", "IncompleteBody", "BadDigest", "InvalidPart", "OperationAborted", "ConditionalRequestConflict",
		"InvalidBucketState", "SlowDown":
		return false
	}
	if strings.Contains(strings.ToLower(e.Code+e.Message), "quota") && !strings.Contains(e.Message, "arn:") {
		return false // The destination is full. A message with an ARN may quote the object's key.
	}
	switch e.Status {
	case http.StatusNotFound, http.StatusRequestTimeout, http.StatusTooManyRequests:
		return false
	}
	return e.Status/100 == 4 || e.Status == http.StatusNotImplemented
}
