package serverproof

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/internal/errs"
)

func TestProofHoldsOnlyForItsRequestAndToken(t *testing.T) {
	token := NewToken()
	older := NewToken()
	h := http.Header{"Authorization": {"Signature=1"}}
	Attach(h, []string{older, token})
	proofs := h.Values(Header)
	if strings.Contains(proofs[0], token) {
		t.Error("the header contains the token")
	}

	for name, c := range map[string]struct {
		header http.Header
		token  string
		want   bool
	}{
		"the same request":      {h, token, true},
		"after a restart":       {h, NewToken(), false},
		"another signature":     {http.Header{"Authorization": {"Signature=2"}, Header: proofs}, token, false},
		"two signatures":        {http.Header{"Authorization": {"Signature=1", "Signature=2"}, Header: proofs}, token, false},
		"no proof":              {http.Header{"Authorization": {"Signature=1"}}, token, false},
		"the token as a proof":  {http.Header{"Authorization": {"Signature=1"}, Header: {token}}, token, false},
		"a server has no token": {http.Header{"Authorization": {"a"}, Header: {proof("", "a")}}, "", false},
	} {
		if got := Verify(c.header, c.token); got != c.want {
			t.Errorf("%s: Verify returned %v, want %v", name, got, c.want)
		}
	}
}

func TestWriteReusesTheFileAndMakesItPrivate(t *testing.T) {
	dir := t.TempDir()
	name := filepath.Join(dir, FileName)
	if _, err := Read(dir); !errs.Is(err, errs.NotFound) {
		t.Fatalf("reading a missing token: %v", err)
	}
	write := func() os.FileInfo {
		token := NewToken()
		if err := Write(dir, token); err != nil {
			t.Fatal(err)
		}
		info, err := os.Lstat(name)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := Read(dir); err != nil || got != token || info.Mode() != 0o600 {
			t.Fatalf("read %q, %v, with mode %v; want %q in a private file", got, err, info.Mode(), token)
		}
		return info
	}

	other := filepath.Join(dir, "other")
	if err := os.Symlink(other, name); err != nil {
		t.Fatal(err)
	}
	write()
	if err := os.Link(name, other); err != nil {
		t.Fatalf("Write followed a symbolic link: %v", err)
	}
	if err := os.Chmod(name, 0o660); err != nil {
		t.Fatal(err)
	}
	before, err := os.Stat(other)
	if err != nil {
		t.Fatal(err)
	}
	if !os.SameFile(before, write()) {
		t.Error("Write created a new file, which fails on a full drive")
	}
}
