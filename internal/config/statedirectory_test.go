package config

import (
	"runtime"
	"strings"
	"testing"
)

func TestMarkerDirectoryIsTheUsersUnlessAStateDirectoryIsSet(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("the server does not run on Windows")
	}
	for environ, want := range map[string]string{
		"":                                      "/account/.local/state/ostraka/markers",
		"HOME=/home":                            "/home/.local/state/ostraka/markers",
		"HOME=/home XDG_STATE_HOME=relative":    "/home/.local/state/ostraka/markers",
		"HOME=/home XDG_STATE_HOME=/state":      "/state/ostraka/markers",
		"HOME=/home STATE_DIRECTORY=/a":         "",
		"HOME=/home OSTRAKA_STATE_DIRECTORY=/a": "",
	} {
		s, _, err := Load(Sources{Args: []string{"/d"}, Environ: strings.Fields(environ), Home: func() string { return "/account" }})
		if err != nil {
			t.Fatal(err)
		}
		if s.MarkerDirectory != want || (s.StateDirectory == "") == (want == "") {
			t.Errorf("with %q, the marker directory is %q and the state directory %q, want only %q", environ, s.MarkerDirectory, s.StateDirectory, want)
		}
	}
}
