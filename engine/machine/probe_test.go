package machine

import (
	"context"
	"io/fs"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/node"
)

func TestProbeContinuesOnlyIfTheOtherDrivesSuffice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hung := make(chan struct{})
		defer close(hung)
		var late []string
		probe := Probe[bool]{
			Read: func(path string) bool {
				if path == "hung" {
					<-hung
				}
				return path == "store"
			},
			Suffices: func(results map[string]bool) bool { return hasValue(results, true) },
			Waiting:  func(paths []string) { late = paths },
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		began := time.Now()
		results, err := probe.Run(ctx, []string{"hung", "store", "empty"})
		if len(results) != 2 || err != nil || late != nil || time.Since(began) != node.LateAfter {
			t.Errorf("with a store: got %v, %v after %v, want two results after %v", results, err, time.Since(began), node.LateAfter)
		}
		if _, err := probe.Run(ctx, []string{"hung", "empty"}); err == nil || !slices.Equal(late, []string{"hung"}) {
			t.Errorf("without a store: got %v and the late paths %q, want a wait for the hung one", err, late)
		}
	})
}

func TestPermissionErrorNamesTheChownCommand(t *testing.T) {
	err := AdviseChown(&fs.PathError{Op: "open", Path: "/my d2/meta", Err: fs.ErrPermission}, []string{"/d1", "/my d2"})
	if text := err.Error(); !strings.Contains(text, "chown -R ") || !strings.Contains(text, "'/my d2'") || strings.Contains(text, "/d1") {
		t.Errorf("got %q, want a chown command for the second drive", text)
	}
}
