package kms

import (
	"strings"
	"testing"

	"github.com/ostraka/ostraka/internal/errs"
)

func TestConfigErrorsHaveNoGoTypeNames(t *testing.T) {
	for file, want := range map[string]string{
		"vault: {adress: x}": `unknown field "adress"`,
		"vault: [x]":         "unexpected YAML seq",
	} {
		_, err := parse([]byte(file))
		if text := errs.Public(err); !strings.Contains(text, want) || strings.Contains(text, "kms.Vault") {
			t.Errorf("%s: got %q, want %q without a type name", file, text, want)
		}
	}
}
