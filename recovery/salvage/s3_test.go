package salvage

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/ostraka/ostraka/internal/errs"
)

// fakeStore is a bucket whose behavior depends on the object's key.
type fakeStore struct {
	mu      sync.Mutex
	data    map[string][]byte
	headers map[string]http.Header
	parts   []byte // of the only upload
	expired bool   // the credentials are no longer valid
}

func (s *fakeStore) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	s.mu.Lock()
	defer s.mu.Unlock()
	fail := func(status int, code string) {
		w.WriteHeader(status)
		fmt.Fprintf(w, "<Error><Code>%s</Code></Error>", code)
	}
	key, isObject := strings.CutPrefix(r.URL.Path, "/rescue/b/")
	data, exists := s.data[key]
	switch q := r.URL.Query(); {
	case s.expired:
		fail(http.StatusForbidden, "InvalidAccessKeyId")
	case !isObject:
		w.Header().Set("Server", "MinIO")
	case r.Method == http.MethodHead || r.Method == http.MethodGet:
		if !exists {
			fail(http.StatusNotFound, "NoSuchKey")
			return
		}
		w.Header().Set("Etag", `"etag"`)
		w.Header().Set("Content-Length", fmt.Sprint(len(data)))
		_, _ = w.Write(data)
	case q.Has("partNumber"):
		s.parts = append(s.parts, body...)
	case r.Header.Get("If-None-Match") != "*", r.Method == http.MethodPut && r.Header.Get("X-Amz-Meta-Snowball-Auto-Extract") != "":
		fail(http.StatusConflict, "CouldReplaceObjects")
	case exists:
		fail(http.StatusPreconditionFailed, "PreconditionFailed")
	case key == "rejected":
		fail(http.StatusBadRequest, "MetadataTooLarge")
	case key == "untagged" && r.Header.Get("X-Amz-Tagging") != "":
		fail(http.StatusBadRequest, "InvalidTag")
	case q.Has("uploads"):
		s.headers[key], s.parts = r.Header, nil
		fmt.Fprint(w, "<InitiateMultipartUploadResult><UploadId>1</UploadId></InitiateMultipartUploadResult>")
	case q.Has("uploadId"):
		s.data[key] = s.parts
		w.Header().Set("Etag", `"etag"`)
		fmt.Fprint(w, `<CompleteMultipartUploadResult><ETag>"etag"</ETag></CompleteMultipartUploadResult>`)
	default:
		s.data[key], s.headers[key] = body, r.Header
		if w.Header().Set("Etag", `"etag"`); key == "unanswered" {
			fail(http.StatusBadGateway, "")
		}
	}
}

func TestS3Target(t *testing.T) {
	store := &fakeStore{data: map[string][]byte{}, headers: map[string]http.Header{}}
	server := httptest.NewServer(store)
	defer server.Close()
	client, err := minio.New(server.Listener.Addr().String(),
		&minio.Options{Creds: credentials.NewStaticV4("key", "secret", ""), Region: "us-east-1", Transport: server.Client().Transport})
	if err != nil {
		t.Fatal(err)
	}
	target := &S3{Client: client, Bucket: "rescue"}
	if err := target.connect(t.Context()); err != nil {
		t.Fatal(err)
	}
	r := new(run)
	r.source = &source{warn: func(string) {}}
	r.o = &Options{Target: target, Report: func(*Line) error { return nil }}
	content, tags := bytes.Repeat([]byte("content "), 40_000), map[string]string{"city": "Zürich", "year": "2026"}
	itemOf := func(l Line) *item {
		l.Status, l.Bucket, l.Size = Recovered, "b", int64(len(content))
		return &item{Line: l, write: func(_ context.Context, w io.Writer, off, n int64) error {
			if l.Key == "damaged" {
				return errs.E(op, errs.Corrupt, "too few shards")
			}
			_, err := w.Write(content[off : off+n])
			return err
		}}
	}
	for _, c := range []struct {
		line          Line
		status        Status
		header, value string
	}{
		{Line{Key: "rejected"}, Rejected, "", ""},
		{Line{Key: "damaged"}, Lost, "", ""},
		{Line{Key: "expires", Headers: map[string]string{"expires": "0"}}, Recovered, "Expires", "0"},
		{Line{Key: "tagged", Tags: tags}, Recovered, "X-Amz-Tagging", "city=Z%C3%BCrich&year=2026"},
		{Line{Key: "untagged", Tags: tags}, Recovered, "X-Amz-Tagging", ""},
		{Line{Key: "unanswered"}, Recovered, "", ""},
		{Line{Key: "archive", Metadata: map[string]string{"snowball-auto-extract": "true"}}, Recovered, "X-Amz-Meta-Snowball-Auto-Extract", "true"},
	} {
		it, key := itemOf(c.line), c.line.Key
		err := r.copyItem(t.Context(), it)
		store.mu.Lock()
		if err != nil || it.Status != c.status || it.TagsDropped != (key == "untagged") || store.headers[key].Get(c.header) != c.value {
			t.Errorf("%s: got %+v, %v and the headers %v; want %s and %s: %s", key, it.Line, err, store.headers[key], c.status, c.header, c.value)
		}
		if stored := bytes.Equal(store.data[key], content) && it.Path == "b/"+key; stored != (c.status == Recovered) {
			t.Errorf("%s is %s, but the target has %d bytes, and its path is %q", key, it.Status, len(store.data[key]), it.Path)
		}
		store.mu.Unlock()
	}

	store.mu.Lock()
	store.expired = true
	store.mu.Unlock()
	if err := r.copyItem(t.Context(), itemOf(Line{Key: "next"})); err == nil {
		t.Error("invalid credentials did not end the run")
	}
}
