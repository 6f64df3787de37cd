package frontend

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

func TestStartingProcessReportsItsWaitReason(t *testing.T) {
	ask := func(f *Handler, path string) (int, string) {
		w := httptest.NewRecorder()
		f.ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
		return w.Code, w.Body.String()
	}
	f := New(t.Context(), true)
	f.hold = 0
	for _, c := range []struct {
		path, has string
		status    int
	}{
		{"/-/live", "live", 200},
		{"/-/ready", "starting", 503},
		{"/-/admin/v1/info", "starting", 503},
		{"/bucket/key", "<Code>ServiceUnavailable</Code>", 503},
	} {
		if status, body := ask(f, c.path); status != c.status || !strings.Contains(body, c.has) {
			t.Errorf("%s: %d %s", c.path, status, body)
		}
	}
	f.SetWaitReason("nobody answers")
	if _, body := ask(f, "/-/ready"); !strings.Contains(body, "nobody answers") {
		t.Errorf("readiness returned %s, want the reason", body)
	}
	if _, body := ask(New(t.Context(), false), "/bucket/key"); strings.Contains(body, "<Error>") {
		t.Errorf("a process that never serves S3 returned the S3 error %s", body)
	}
	f.hold = time.Hour
	held := make(chan int)
	go func() { // The test waits for this goroutine below.
		status, _ := ask(f, "/bucket/key")
		held <- status
	}()
	f.Open(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusTeapot) }))
	if status, _ := ask(f, "/-/ready"); status != http.StatusTeapot {
		t.Errorf("after opening, the status is %d, want the handler's", status)
	}
	if status := <-held; status != http.StatusTeapot {
		t.Errorf("a queued request got %d, want the handler's status", status)
	}

	f = New(t.Context(), true)
	// With no capacity to queue requests, the next request must be rejected.
	f.hold, f.held = time.Hour, make(chan struct{})
	if status, _ := ask(f, "/bucket/key"); status != http.StatusServiceUnavailable {
		t.Errorf("a request beyond the queue's limit got %d, want 503", status)
	}

	stopping, stop := context.WithCancel(t.Context())
	f = New(stopping, true)
	f.hold = time.Hour
	stop()
	if status, _ := ask(f, "/bucket/key"); status != http.StatusServiceUnavailable {
		t.Errorf("a queued request got %d from a stopping process, want 503", status)
	}
}
