package salvage

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"io/fs"
	"strings"

	"github.com/ostraka/ostraka/admin/adminapi"
)

// The top-level names at the target. A current version that was recovered is named BUCKET/KEY. A
// bucket name cannot start with an underscore, so these names never collide with a bucket.
const (
	treeUncertain   = "_uncertain"
	treeVersions    = "_versions"
	treeAnnotations = "_annotations"
	treeCandidates  = "_candidates"
	treeEscaped     = "_escaped"
	treeConflicts   = "_conflicts"
)

// errBadName means that the target cannot store anything under a name.
var errBadName = errors.New("the target cannot use the name")

// Target is a directory or an S3 bucket. Names are separated by slashes. Its methods are called
// concurrently.
type Target interface {
	// accepts reports whether the name can be used without leaving the target or aliasing another name.
	accepts(name string) bool
	// open opens an existing entry. It fails with fs.ErrNotExist if there is none, and with
	// errBadName if another entry is in the way. same is true if the entry is known to be a copy of l.
	open(ctx context.Context, name string, l *Line) (content io.ReadCloser, same bool, err error)
	// create atomically creates an entry with the bytes that write produces. It fails with
	// fs.ErrExist instead of replacing an entry. It may fail with errBadName or a *rejectedError.
	create(ctx context.Context, name string, l *Line, write writeFunc) error
}

// writeFunc writes n bytes of an item's content, starting at offset off, to w.
type writeFunc = func(ctx context.Context, w io.Writer, off, n int64) error

// rejectedError means that the target does not accept one item, but may accept others.
type rejectedError struct{ reason string }

func (e *rejectedError) Error() string { return e.reason }

// item is something to write to the target and to report.
type item struct {
	Line
	tree   string // the top-level name, or "" for a current version
	suffix string // distinguishes the items of one key; empty for a current version
	id     string // identifies the content
	// write produces the content. If it is nil, the item is only reported.
	write writeFunc
}

// names returns the names under which the item may be stored, best first. They depend only on the
// item, so a repeated run finds the entries of an earlier one.
func (it *item) names() []string {
	top, rest := it.Bucket, it.Key
	if it.tree != "" {
		top, rest = it.tree+"/"+top, rest+"~"+strings.NewReplacer("%", "%25", "/", "%2F", "~", "%7E").Replace(it.suffix)
	}
	if it.Status == Uncertain && it.tree != treeCandidates {
		top = treeUncertain + "/" + top
	}
	natural := top + "/" + rest
	return []string{natural, treeEscaped + "/" + top + "/" + escapePath(rest), treeConflicts + "/" + top + "/" + digest(natural+"\x00"+it.id)}
}

// maxSegment is the length in bytes above which escapePath shortens a path segment. Common file
// systems allow 255 bytes.
const maxSegment = 200

// escapePath maps different keys to different relative paths, none of which is a directory of
// another. Directory names end in a plus sign, which is escaped everywhere else.
func escapePath(key string) string {
	escaper := strings.NewReplacer("%", "%25", "+", "%2B", "\x00", "%00", `\`, "%5C")
	segments := strings.Split(key, "/")
	for i, raw := range segments {
		s := escaper.Replace(raw)
		if len(s) > maxSegment {
			s = strings.ToValidUTF8(s[:maxSegment-40], "") + "%-" + digest(raw)
		}
		switch {
		case i < len(segments)-1:
			s += "+"
		case s == "" || s == "." || s == "..":
			s = "%" + s
		}
		segments[i] = s
	}
	return strings.Join(segments, "/")
}

func digest(s string) string {
	sum := sha256.Sum256([]byte(s))
	return hex.EncodeToString(sum[:16])
}

// sourceError is a failure to read an item from the drives, as opposed to a failure of the target.
type sourceError struct{ cause error }

func (e *sourceError) Error() string { return adminapi.Explain(e.cause) }

// watchedWriter remembers whether the writer failed.
type watchedWriter struct {
	w   io.Writer
	err error
}

func (w *watchedWriter) Write(p []byte) (int, error) {
	n, err := w.w.Write(p)
	if err != nil {
		w.err = err
	}
	return n, err
}

// store writes the item under the first of its names that is free, unless the target already has
// it. It sets the item's Path. If the item cannot be read, the error is a *sourceError.
func store(ctx context.Context, t Target, it *item) error {
	write := func(ctx context.Context, w io.Writer, off, n int64) error {
		out := &watchedWriter{w: w}
		if err := it.write(ctx, out, off, n); err != nil && out.err == nil {
			return &sourceError{err}
		}
		return out.err
	}
	for _, name := range it.names() {
		if !t.accepts(name) {
			continue
		}
		err := compare(ctx, t, name, &it.Line, write)
		if errors.Is(err, fs.ErrNotExist) {
			if err = t.create(ctx, name, &it.Line, write); errors.Is(err, fs.ErrExist) &&
				compare(ctx, t, name, &it.Line, write) == nil {
				err = nil // The response to an earlier attempt was lost.
			}
		}
		if err == nil {
			it.Path = name
		}
		if !errors.Is(err, fs.ErrExist) && !errors.Is(err, errBadName) {
			return err
		}
	}
	return &rejectedError{"all of its names are occupied or invalid at the target"}
}

// compare returns nil if the entry has the bytes that write produces, and fs.ErrExist if it has
// other bytes.
func compare(ctx context.Context, t Target, name string, l *Line, write writeFunc) error {
	content, same, err := t.open(ctx, name, l)
	if err != nil {
		return err
	}
	defer content.Close()
	if same {
		return nil
	}
	want, got := sha256.New(), sha256.New()
	if _, err := io.Copy(got, content); err != nil {
		return err
	}
	if err := write(ctx, want, 0, l.Size); err != nil {
		return err
	}
	if !bytes.Equal(want.Sum(nil), got.Sum(nil)) {
		return fs.ErrExist
	}
	return nil
}
