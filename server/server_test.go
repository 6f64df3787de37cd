package server

import (
	"net/http"
	"testing"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/server/frontend"
)

// ready returns the status code of a server's readiness probe.
func ready(t *testing.T, s *Server) int {
	t.Helper()
	r, err := http.Get("http://" + s.Address().String() + frontend.ReadyPath)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Body.Close()
	return r.StatusCode
}

func TestRestartKeepsTheGeneratedRootKeys(t *testing.T) {
	o := Options{Drives: []string{t.TempDir(), t.TempDir()}}
	var was [2]string
	for i := range 2 {
		s, err := Start(t.Context(), o)
		if err != nil {
			t.Fatal(err)
		}
		access, secret := s.Keys()
		if is := [2]string{access, secret}; access == "" || secret == "" || i > 0 && is != was {
			t.Errorf("start %d has the keys %q, want the earlier %q", i, is, was)
		} else {
			was = is
		}
		if got := ready(t, s); got != http.StatusOK {
			t.Errorf("start %d: readiness returned %d, want 200", i, got)
		}
		if i > 0 {
			made, err := s.stack.keys.Root.Rotate(t.Context(), 0)
			if err != nil {
				t.Fatal(err)
			}
			if access, secret := s.Keys(); access != made.AccessKey || secret != made.SecretKey {
				t.Errorf("after they were replaced the keys are %q, want %q", access, made.AccessKey)
			}
		}
		if err := s.Close(); err != nil {
			t.Errorf("close %d: %v", i, err)
		}
	}
}

func TestInvalidOptionsAreRejectedBeforeFormatting(t *testing.T) {
	dir := t.TempDir()
	for name, o := range map[string]Options{
		"no drives":               {},
		"an address without port": {Drives: []string{dir}, Address: "127.0.0.1"},
		"half a pair of keys":     {Drives: []string{dir}, AccessKey: "rootaccess"},
		"a short secret":          {Drives: []string{dir}, AccessKey: "rootaccess", SecretKey: "short-secret"},
		"too few drives":          {Drives: []string{dir}, Profile: "2+2"},
	} {
		s, err := Start(t.Context(), o)
		if !errs.Is(err, errs.Invalid) {
			t.Errorf("%s: %v", name, err)
		}
		if err == nil {
			t.Error(s.Close())
		}
	}
}
