package rollout

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"
)

type fake struct {
	pods    []Pod
	serving bool // result of Serving
	unsafe  bool
	during  func() // runs during CanStop
	deleted []string
}

func (f *fake) Pods(context.Context) ([]Pod, error) { return slices.Clone(f.pods), nil }
func (f *fake) Serving(context.Context, Pod) bool   { return f.serving }

func (f *fake) Delete(_ context.Context, p Pod) error {
	f.deleted = append(f.deleted, p.Name)
	return nil
}

func (f *fake) CanStop(context.Context, []Pod, string) error {
	if f.during != nil {
		f.during()
	}
	if f.unsafe {
		return errors.New("a node is catching up")
	}
	return nil
}

// podsOf returns pods named 0, 1 and so on. In each word, o means outdated, r ready and t terminating.
func podsOf(words string) (pods []Pod) {
	for i, w := range strings.Fields(words) {
		has := func(letter string) bool { return strings.Contains(w, letter) }
		pods = append(pods, Pod{Name: fmt.Sprint(i), Outdated: has("o"), Ready: has("r"), Terminating: has("t")})
	}
	return pods
}

func TestStepDeletesAtMostOneSafePod(t *testing.T) {
	for _, c := range []struct {
		name, pods               string
		serving, unsafe, changes bool
		readyUntilNow            bool
		deleted                  string
		done                     bool
	}{
		{name: "up to date", pods: "r r r", done: true},
		{name: "up to date, but catching up", pods: "r r r", unsafe: true},
		{name: "next outdated pod", pods: "r or or", deleted: "1"},
		{name: "previous node is stopping", pods: "ort or or"},
		{name: "previous node is starting", pods: "- or or"},
		{name: "previous node is catching up", pods: "r or or", unsafe: true},
		{name: "a node fails during the check", pods: "r or or", changes: true},
		{name: "evictions may still be allowed", pods: "or or or", readyUntilNow: true},
		{name: "an outdated pod that is down comes first", pods: "or or o", unsafe: true, deleted: "2"},
		{name: "an unready pod that still serves", pods: "or or o", serving: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := &fake{pods: podsOf(c.pods), serving: c.serving, unsafe: c.unsafe}
			if c.changes {
				f.during = func() { f.pods[0].Ready = false }
			}
			controller := &Controller{Workload: f, Cluster: f, Logger: slog.New(slog.DiscardHandler)}
			if c.readyUntilNow {
				controller.readyAt = time.Now().Add(time.Hour)
			}
			err := controller.step(t.Context())
			if deleted := strings.Join(f.deleted, " "); deleted != c.deleted || (err == nil) != c.done {
				t.Errorf("deleted %q and returned %v; want %q and done = %v", deleted, err, c.deleted, c.done)
			}
		})
	}
}

func TestCanStopNeedsAPositiveAnswer(t *testing.T) {
	for _, c := range []struct {
		name  string
		pages map[string]string // Other paths get a 404 response.
		want  string            // part of the error
	}{
		{"safe", map[string]string{"/-/can-stop": `{"safe": true}`}, ""},
		{"not safe", map[string]string{"/-/can-stop": `{"safe": false, "reasons": ["catching up"]}`}, "catching up"},
		{"not Ostraka", map[string]string{"/-/can-stop": "<html>"}, "status 200"},
		{"no such check", nil, "status 404"},
	} {
		for _, newServer := range []func(http.Handler) *httptest.Server{httptest.NewServer, httptest.NewTLSServer} {
			s := newServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if page, ok := c.pages[r.URL.Path]; ok {
					fmt.Fprint(w, page)
				} else {
					http.NotFound(w, r)
				}
			}))
			ip, port, _ := net.SplitHostPort(s.Listener.Addr().String())
			err := NewNodes(port).CanStop(t.Context(), []Pod{{Name: "a", IP: ip}}, "a")
			s.Close()
			if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
				t.Errorf("%s at %s: got %v, want %q", c.name, s.URL, err, c.want)
			}
		}
	}
}
