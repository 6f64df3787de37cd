package console

import (
	"net/http"
	"net/http/httptest"
	"strconv"
	"testing"
)

func TestGateRunsAnAttemptOnce(t *testing.T) {
	const origin = "https://console.example.net"
	places := &Places{Scheme: "https", PublicConsole: origin}
	gate := places.Gate(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}), func(string) string { return "" })
	want := func(status int, method, origin, invocation, attempt string) {
		t.Helper()
		r := httptest.NewRequest(method, "/bucket", nil)
		r.Header.Set("Origin", origin)
		r.Header.Set("Amz-Sdk-Invocation-Id", invocation)
		r.Header.Set("Amz-Sdk-Request", attempt)
		w := httptest.NewRecorder()
		gate.ServeHTTP(w, r)
		if w.Code != status {
			t.Fatalf("%s from %s, invocation %q, %s: got %d, want %d", method, origin, invocation, attempt, w.Code, status)
		}
	}

	want(200, "POST", origin, "first", "attempt=1")
	want(503, "POST", origin, "first", "attempt=1")
	want(200, "POST", origin, "first", "attempt=2")
	want(200, "GET", origin, "first", "attempt=1")
	want(200, "POST", "https://app.example.net", "first", "attempt=1")
	want(200, "POST", origin, "", "")
	want(200, "POST", origin, "", "")

	for i := range 2 * attemptsPerGeneration {
		want(200, "PUT", origin, strconv.Itoa(i), "attempt=1")
		if i == attemptsPerGeneration {
			want(503, "POST", origin, "first", "attempt=1")
		}
	}
	want(200, "POST", origin, "first", "attempt=1") // The memory is bounded.
}
