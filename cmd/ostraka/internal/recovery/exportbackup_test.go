//go:build linux || darwin

package recovery

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
	"github.com/ostraka/ostraka/declare"
)

func TestInterruptedExportCanBeRepeated(t *testing.T) {
	p := cli.Process{Stderr: io.Discard}
	archive := &declare.Archive{State: []byte("{}"), Secrets: map[string]string{"KEY": "secret"}}
	directory := t.TempDir()
	wantFiles := func(when string, want ...string) {
		t.Helper()
		top, _ := filepath.Glob(filepath.Join(directory, "*"))
		got, _ := filepath.Glob(filepath.Join(directory, "*", "*"))
		got = append(top, got...)
		for i := range got {
			got[i] = filepath.Base(got[i])
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s, the directory has %q, want %q", when, got, want)
		}
	}

	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	if err := writeArchive(canceled, p, directory, archive); !errors.Is(err, context.Canceled) {
		t.Errorf("a canceled export returned %v", err)
	}
	wantFiles("after a canceled export")

	secrets := filepath.Join(directory, declare.SecretsDirectory)
	if err := errors.Join(os.Mkdir(secrets, 0o700), os.WriteFile(filepath.Join(secrets, "OLD"), nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	if writeArchive(t.Context(), p, directory, archive) == nil {
		t.Error("the export accepts a directory with the user's own secrets")
	}
	wantFiles("after a rejection", "secrets", "OLD")

	if err := os.WriteFile(filepath.Join(directory, incompleteName), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := writeArchive(t.Context(), p, directory, archive); err != nil {
		t.Errorf("repeating a killed export: %v", err)
	}
	wantFiles("after the repetition", "secrets", "state.yaml", "KEY")
}
