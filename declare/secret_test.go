package declare

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/internal/errs"
)

func TestSecretsAreReadFromTheirDeclaredSource(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{"saved": "\ufeffsecret-in-a-file\r\n", "empty": "\n", "two": "one\ntwo\n"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	secrets := SecretsOf(func(name string) string { return map[string]string{"SET": "secret-in-a-variable"}[name] }, dir)
	for _, c := range []struct {
		at   Reference
		want string
		kind errs.Kind
	}{
		{at: "env:SET", want: "secret-in-a-variable"},
		{at: "env:UNSET", kind: errs.NotFound},
		{at: "file:saved", want: "secret-in-a-file"},
		{at: Reference("file:" + filepath.Join(dir, "saved")), want: "secret-in-a-file"},
		{at: "file:gone", kind: errs.NotFound},
		{at: "file:empty", kind: errs.Invalid},
		{at: "file:two", kind: errs.Invalid},
	} {
		got, err := secrets(c.at)
		if got != c.want || c.want == "" && !errs.Is(err, c.kind) || c.want != "" && err != nil {
			t.Errorf("%s: %q, %v; want %q", c.at, got, err, c.want)
		}
	}
}

func TestSecretsFromAZipAreNotPrinted(t *testing.T) {
	m, err := FromMinIO(zipped(t, minioFiles), "")
	if err != nil {
		t.Fatal(err)
	}
	if text := fmt.Sprintf("%v %+v %#v", m, m, m); strings.Contains(text, "secret-of") || len(m.Secrets) == 0 {
		t.Errorf("a secret is printed: %s", text)
	}
}
