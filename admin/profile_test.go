package admin

import (
	"bytes"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"runtime/pprof"
	"strings"
	"testing"
)

func TestProfilesAreReadByPprof(t *testing.T) {
	ask := func(query string) (int, *Profile, string) {
		w := httptest.NewRecorder()
		newFake().handler().ServeHTTP(w, httptest.NewRequest(http.MethodGet, BasePath+"profile?"+query, http.NoBody))
		p := new(Profile)
		_ = json.Unmarshal(w.Body.Bytes(), p) // An error response has no profile.
		return w.Code, p, w.Body.String()
	}
	for _, kind := range []string{"heap", "allocs", "goroutine"} {
		if code, p, _ := ask("kind=" + kind); code != http.StatusOK || p.Kind != kind || !bytes.HasPrefix(p.Data, []byte{0x1f, 0x8b}) {
			t.Errorf("%s: %d, %d bytes", kind, code, len(p.Data))
		}
	}
	for query, says := range map[string]string{"": "kind must be", "kind=trace": "kind must be", "kind=cpu&seconds=61": "60", "kind=heap&seconds=1": "cpu"} {
		if code, _, body := ask(query); code != http.StatusBadRequest || !strings.Contains(body, says) {
			t.Errorf("%q: %d %s", query, code, body)
		}
	}
	if err := pprof.StartCPUProfile(new(bytes.Buffer)); err != nil {
		t.Skip("this test is profiled itself")
	}
	defer pprof.StopCPUProfile()
	if code, _, body := ask("kind=cpu"); code != http.StatusConflict {
		t.Errorf("two at a time: %d %s", code, body)
	}
}
