package admin

import (
	"bytes"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"runtime"
	"runtime/pprof"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
)

func TestProfilesAreReadByPprof(t *testing.T) {
	ask := func(query string) (int, *adminapi.Profile, string) {
		w := httptest.NewRecorder()
		newFake().handler().ServeHTTP(w, httptest.NewRequest(http.MethodGet, adminapi.BasePath+"profile?"+query, http.NoBody))
		p := new(adminapi.Profile)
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
		t.Skip("the test binary is already being profiled")
	}
	defer pprof.StopCPUProfile()
	if code, _, body := ask("kind=cpu"); code != http.StatusConflict {
		t.Errorf("a concurrent profile request returned %d %s, want 409", code, body)
	}
}

func TestContentionIsSampledOnlyDuringAProfile(t *testing.T) {
	for _, kind := range []string{"mutex", "block"} {
		synctest.Test(t, func(t *testing.T) {
			h, before := &Handler{}, runtime.SetMutexProfileFraction(-1)
			record := func() (*adminapi.Profile, error) {
				return h.profile(httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/?seconds=2&kind="+kind, http.NoBody))
			}
			go func() {
				time.Sleep(time.Second)
				if _, err := record(); err == nil || kind == "mutex" && runtime.SetMutexProfileFraction(-1) != mutexFraction {
					t.Errorf("%s: sampling is off, or a second recording was accepted: %v", kind, err)
				}
			}()
			if p, err := record(); err != nil || !bytes.HasPrefix(p.Data, []byte{0x1f, 0x8b}) {
				t.Errorf("%s: got %v, %v; want a compressed profile", kind, p, err)
			}
			if got := runtime.SetMutexProfileFraction(-1); got != before {
				t.Errorf("%s: the sampling fraction stays %d, want %d", kind, got, before)
			}
		})
	}
}
