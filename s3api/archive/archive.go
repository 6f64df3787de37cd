// Package archive streams the objects under a prefix, or a selection of them, as a ZIP file. It
// serves the web console's downloads, because a browser on a plain HTTP page cannot stream a file
// that it assembles itself.
//
// The package has no access to storage. It lists and reads the objects through an S3 handler, as
// the caller, so that policies, encryption, rate limits and access logs apply to each object.
package archive

import (
	"archive/zip"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"mime"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/internal/budget"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/share"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/s3api"
)

// Path is the URL path of the download. It is next to the admin routes, which a reverse proxy must
// already pass for the console.
const Path = "/-/admin/v1/archive"

// A ZIP file ends with a directory of all its files, which stays in memory until then. These limits
// bound that memory to about 30 MiB per download.
const (
	maxObjects  = 50000
	maxKeyBytes = 8 << 20 // total length of the keys
)

// Limits on the concurrent downloads of one process.
var (
	accountLimits = share.Limits{Tenants: 8, PerTenant: 4, Reserve: 4, Operator: 8}
	// callerLimits keeps one user from taking all slots of the operator's account.
	callerLimits = share.Limits{Operator: 4}
)

// skippedList is the name of the file that lists the objects that the caller could not read. All
// other files are in a directory, so no object can have this name.
const skippedList = "NOT-DOWNLOADED.txt"

// Handler serves Path. It is safe for concurrent use.
type Handler struct {
	verifier          s3api.Verifier
	s3, next          http.Handler
	reject            func(http.ResponseWriter, error)
	operator          string // canonical ID of the operator's account
	accounts, callers *share.Slots
	budget            *budget.Budget
}

// New returns a handler that reads objects through an S3 handler with the configuration c, and
// passes requests for other paths to c.Next. verifier verifies the download's signature, and reject
// writes an error response. The operator's account is the one whose canonical ID is c.StoreID.
func New(c s3api.Config, verifier s3api.Verifier, reject func(http.ResponseWriter, error)) *Handler {
	h := &Handler{verifier: verifier, next: c.Next, reject: reject, operator: c.StoreID, budget: c.Budget,
		accounts: share.New(accountLimits), callers: share.New(callerLimits)}
	c.Verifier, c.Next, c.Query, c.MaxRequests, c.Relieve = verified{}, nil, nil, 0, nil
	h.s3 = s3api.New(c)
	return h
}

// ServeHTTP implements http.Handler.
func (h *Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path != Path || r.Method != http.MethodGet {
		h.next.ServeHTTP(w, r)
	} else if err := h.serve(w, r); err != nil {
		h.reject(w, err)
	}
}

// serve returns an error only if the response has not started.
func (h *Handler) serve(w http.ResponseWriter, r *http.Request) error {
	const op = "archive.serve"
	signed, err := h.verifier.Verify(r)
	if err != nil {
		return err
	}
	if signed.Identity.Anonymous {
		return errs.E(op, errs.Denied, "a folder download must be signed")
	}
	bucket, prefix, dryRun, err := parseQuery(r.URL.RawQuery)
	if err != nil {
		return err
	}
	release, err := h.acquire(&signed.Identity)
	if err != nil {
		return err
	}
	defer release()
	// The slot admits the whole download. If each object had to be admitted, the archive could fail
	// halfway, and a client cannot resume it.
	ctx := budget.NoWait(context.WithValue(r.Context(), signedKey{}, signed))
	c := &client{s3: h.s3, outer: r.WithContext(ctx), bucket: bucket}
	objects, err := c.listSelection(prefix, r.URL.Query()["item"])
	if err != nil {
		return err
	}
	directory, err := h.budget.Admit(r.Context(), budget.Other, s3api.BudgetOwner(&signed.Identity, h.operator), directoryCost(objects))
	if err != nil {
		return err
	}
	defer directory.Release()
	header := w.Header()
	header.Set("Cache-Control", "no-store")
	header.Set("X-Content-Type-Options", "nosniff")
	if dryRun {
		var size int64
		for _, o := range objects {
			size += o.Size
		}
		header.Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(map[string]int64{"objects": int64(len(objects)), "bytes": size}) // The client may have disconnected.
		return nil
	}
	folder := bucket
	if prefix != "" {
		parent := strings.TrimSuffix(prefix, "/")
		folder = fileName(parent[strings.LastIndexByte(parent, '/')+1:])
	}
	header.Set("Content-Type", "application/zip")
	header.Set("Content-Disposition", mime.FormatMediaType("attachment", map[string]string{"filename": folder + ".zip"}))
	header.Set("X-Accel-Buffering", "no") // Otherwise nginx buffers the response in a file.
	if writeZIP(w, c, objects, prefix, folder) != nil {
		// The client must not mistake a partial archive for a complete one.
		panic(http.ErrAbortHandler)
	}
	return nil
}

// directoryCost returns the memory that the list of objects and the ZIP file's directory take.
func directoryCost(objects []listed) (c budget.Cost) {
	const entryBytes = 300 // apart from the two copies of the key
	for i := range objects {
		c.Bytes += entryBytes + 2*int64(len(objects[i].Key))
	}
	return c
}

func parseQuery(raw string) (bucket, prefix string, dryRun bool, err error) {
	invalid := func(text string) (string, string, bool, error) {
		return "", "", false, errs.E("archive.parseQuery", errs.Invalid, text)
	}
	q, err := url.ParseQuery(raw)
	if err != nil {
		return invalid("malformed query string")
	}
	for name := range q {
		if name != "bucket" && name != "prefix" && name != "item" && name != "dry_run" && !strings.HasPrefix(strings.ToLower(name), "x-amz-") {
			return invalid(fmt.Sprintf("unknown query parameter %q", name))
		}
	}
	bucket, prefix = q.Get("bucket"), q.Get("prefix")
	switch dry := q.Get("dry_run"); {
	case !object.WellFormedBucketName(bucket):
		return invalid("the query parameter bucket must be a valid bucket name")
	case prefix != "" && !strings.HasSuffix(prefix, "/"):
		return invalid("the query parameter prefix must be empty or end with a slash")
	case slices.Contains(q["item"], ""):
		return invalid("the query parameter item must not be empty")
	case dry != "" && dry != "true" && dry != "false":
		return invalid("dry_run must be true or false")
	default:
		return bucket, prefix, dry == "true", nil
	}
}

// acquire takes a download slot for a caller.
func (h *Handler) acquire(id *auth.Identity) (release func(), err error) {
	busy := errs.E("archive.acquire", errs.Busy, "too many folder downloads are in progress; try again when one has finished")
	releaseCaller, ok := h.callers.Take(share.Owner{Account: id.AccountID + id.UserARN, Operator: true})
	if !ok {
		return nil, busy
	}
	releaseAccount, ok := h.accounts.Take(share.Owner{Account: id.AccountID, Operator: id.AccountID == h.operator})
	if !ok {
		releaseCaller()
		return nil, busy
	}
	return func() {
		releaseAccount()
		releaseCaller()
	}, nil
}

// writeZIP writes the objects, without compression, as the files of one directory. It skips an
// object whose request is rejected, and fails if the server cannot read one.
func writeZIP(w io.Writer, c *client, objects []listed, prefix, folder string) error {
	z := zip.NewWriter(w)
	create := func(name string, modified time.Time) (io.Writer, error) {
		return z.CreateHeader(&zip.FileHeader{Name: name, Method: zip.Store, Modified: modified})
	}
	var skipped []*listed
	for i := range objects {
		o := &objects[i]
		name := folder + "/" + filePath(strings.TrimPrefix(o.Key, prefix), o.Size)
		failed, err := c.send(o.Key, nil, func() (io.Writer, error) { return create(name, o.LastModified) })
		switch {
		case err != nil:
			return err
		case failed != nil && failed.status >= http.StatusInternalServerError:
			return failed.asError()
		case failed != nil:
			o.skipped, skipped = failed.Code, append(skipped, o)
		}
	}
	if len(skipped) > 0 {
		f, err := create(skippedList, time.Now())
		for i := 0; err == nil && i < len(skipped); i++ {
			_, err = fmt.Fprintf(f, "%q: %s\n", skipped[i].Key, skipped[i].skipped)
		}
		if err != nil {
			return err
		}
	}
	return z.Close()
}

// filePath converts the rest of a key, after the prefix, to a relative path that stays within the
// archive's directory when it is extracted. An empty object whose key ends with a slash becomes a
// directory.
func filePath(rest string, size int64) string {
	parts := strings.Split(rest, "/")
	for i, p := range parts {
		if directory := p == "" && i == len(parts)-1 && size == 0; !directory {
			parts[i] = fileName(p)
		}
	}
	return strings.Join(parts, "/")
}

// fileName percent-encodes the characters of a path element that would give it a special meaning in
// a file system. An empty element becomes an encoded slash.
func fileName(element string) string {
	if element == "" {
		return "%2F"
	}
	onlyDots := strings.Trim(element, ". ") == "" // Windows ignores trailing dots and spaces.
	var b strings.Builder
	for _, c := range []byte(element) {
		if onlyDots || c < ' ' || c == 0x7F || c == '\\' || c == ':' {
			fmt.Fprintf(&b, "%%%02X", c)
		} else {
			b.WriteByte(c)
		}
	}
	return b.String()
}

type signedKey struct{}

// verified is the verifier of the inner S3 handler. It returns the signature of the download.
type verified struct{}

// Verify implements s3api.Verifier.
func (verified) Verify(r *http.Request) (*auth.Request, error) {
	signed, ok := r.Context().Value(signedKey{}).(*auth.Request)
	if !ok {
		return nil, auth.ErrDenied
	}
	own := *signed
	own.Body, own.DecodedLength = http.NoBody, 0
	return &own, nil
}
