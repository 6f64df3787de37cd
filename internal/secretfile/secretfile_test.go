package secretfile

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func writeFile(t *testing.T, contents string) string {
	t.Helper()
	name := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(name, []byte(contents), 0o600); err != nil {
		t.Fatal(err)
	}
	return name
}

func TestEveryFormOfAFileYieldsTheSameSecret(t *testing.T) {
	const want = "s é"
	for _, file := range []string{want, " s é \t\r\n\r\n", "\ufeffs é\r\n", "\xff\xfes\x00 \x00\xe9\x00\r\x00\n\x00"} {
		if got, err := Parse([]byte(file)); got != want || err != nil {
			t.Errorf("Parse(%q) = %q, %v; want %q", file, got, err, want)
		}
		if got, err := Read(writeFile(t, file)); got != want || err != nil {
			t.Errorf("Read(%q) = %q, %v; want %q", file, got, err, want)
		}
	}
}

func TestErrorNamesTheFileAndTheConversion(t *testing.T) {
	name := writeFile(t, "s\x003\x00")
	got, err := Read(name)
	if got != "" || err == nil || !strings.Contains(err.Error(), name) || !strings.Contains(err.Error(), "iconv") {
		t.Errorf("got %q, %v; want an error with the file's name and the command", got, err)
	}
}
