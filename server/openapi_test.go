package server

import (
	"bytes"
	"flag"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/admin/openapi"
)

var update = flag.Bool("update", false, "regenerate admin/openapi.json and docs/reference/metrics.md")

func TestOpenAPIDescriptionIsCurrent(t *testing.T) {
	s, _ := oneNode(t)
	want, err := openapi.Generate(s.admin.Routes())
	if err != nil {
		t.Fatal(err)
	}
	checkGenerated(t, "../admin/openapi.json", want)

	var secret []string
	for _, x := range s.admin.Routes() {
		if x.Secret {
			secret = append(secret, x.Path+"\n")
		}
	}
	slices.Sort(secret)
	checkGenerated(t, "../admin/client/secretroutes.txt", []byte(strings.Join(secret, "")))
}

// checkGenerated compares a generated file with want. With -update, it writes the file first.
func checkGenerated(t *testing.T, file string, want []byte) {
	t.Helper()
	if *update {
		if err := os.WriteFile(file, want, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := os.ReadFile(file); err != nil || !bytes.Equal(got, want) {
		t.Errorf("%s is out of date (read error: %v); run `make docs`", file, err)
	}
}
