package main

import (
	"strings"
	"testing"

	"github.com/ostraka/ostraka/node"
)

func TestQuarantinedDriveIsReleasedWithoutAServer(t *testing.T) {
	s := newStore(t, 1)
	s.must([]string{"is quarantined"}, "drive", "quarantine", "1", "--force")
	s.stop()
	_, err := node.OpenSet(t.Context(), s.dirs[:1], node.Options{})
	if err == nil || !strings.Contains(err.Error(), "ostraka admin drive release "+s.dirs[0]) {
		t.Fatalf("the start returns %v, want the command that releases the drive", err)
	}
	s.must([]string{"drive 1 was released"}, "drive", "release", s.dirs[0])
	s.start(1)
	s.must([]string{"online"}, "drive", "list")
}
