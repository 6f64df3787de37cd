package policy

import (
	"strings"
	"testing"
)

func TestOnlyUnpaddedPoliciesWithADenyRestrict(t *testing.T) {
	for source, want := range map[string]bool{
		`{"Statement":{"Effect":"Deny"}}`:                                        true,
		"{\n    \"Statement\": [{\"Effect\":\"Allow\"}, {\"Effect\":\"Deny\"}]}": true,
		`{"Statement":{"Effect":"Allow","Sid":"Deny"}}`:                          false,
		`{"Statement":{"Effect":"Deny"}}` + strings.Repeat(" ", 2000):            false,
		`{"Statement":["Deny",null]}`:                                            false,
		`{"Statement":{"Effect":"Deny"}`:                                         false,
		`[]`:                                                                     false,
		``:                                                                       false,
	} {
		if got := Restricts(source); got != want {
			t.Errorf("Restricts(%.60q) = %v, want %v", source, got, want)
		}
	}
}
