package console

import (
	"crypto/sha256"
	"io"
	"net/http"
	"sync"
)

// If a reused connection closes before the response, a browser sends the request again without
// notifying the page. A second CreateAccessKey would create a key whose secret is lost, and other
// changes would fail because of their own result. The console therefore labels each attempt as the
// AWS SDKs do, and the server runs an attempt only once.

// attemptsPerGeneration is the number of recent attempts that are always recognized.
const attemptsPerGeneration = 8192

// recentAttempts records the attempts that this process has received. The zero value is ready to use.
type recentAttempts struct {
	mu       sync.Mutex
	current  map[[sha256.Size]byte]bool
	previous map[[sha256.Size]byte]bool
}

// record adds the attempt of r, and reports whether it was received before. It ignores GET and HEAD
// requests, and requests without a label.
func (a *recentAttempts) record(r *http.Request) (isRepeat bool) {
	invocation := r.Header.Get("Amz-Sdk-Invocation-Id")
	if invocation == "" || r.Method == http.MethodGet || r.Method == http.MethodHead {
		return false
	}
	key := sha256.Sum256([]byte(invocation + "\n" + r.Header.Get("Amz-Sdk-Request")))

	a.mu.Lock()
	defer a.mu.Unlock()
	if a.current[key] || a.previous[key] {
		return true
	}
	if a.current == nil || len(a.current) == attemptsPerGeneration {
		a.previous = a.current
		a.current = map[[sha256.Size]byte]bool{}
	}
	a.current[key] = true
	return false
}

// rejectRepeat responds with status 503, which the console reports as an unknown outcome.
func rejectRepeat(w http.ResponseWriter) {
	w.Header().Set("Content-Type", "application/xml")
	w.WriteHeader(http.StatusServiceUnavailable)
	_, _ = io.WriteString(w, `<?xml version="1.0" encoding="UTF-8"?><Error><Code>RequestRepeated</Code>`+
		`<Message>The connection was lost before the response.</Message></Error>`)
}
