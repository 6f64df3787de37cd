package jsonscan

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"
	"testing"
)

func TestCheck(t *testing.T) {
	for text, want := range map[string]string{
		`{"a,[{":"\",,,,\\","b":[1,2]}`: "",
		`[[],{},1]`:                     "more than 4 elements",
		`["` + "\xff" + `"]`:            "UTF-8",
	} {
		if err := Check([]byte(text), 4); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}
	if Check(bytes.Repeat([]byte("["), maxDepth+1), 1000) == nil {
		t.Error("deep nesting was accepted")
	}
}

// FuzzElements compares the scanner with encoding/json.
func FuzzElements(f *testing.F) {
	f.Add([]byte(` [ 1 , "],\"" ,{"a":[ 2,{}]} ,[] ,null ] `))
	f.Add([]byte(`[ ]`))
	f.Add([]byte(`["\`))
	f.Fuzz(func(t *testing.T, text []byte) {
		got := slices.Collect(Elements(text))
		count, _ := Count(text)
		var want []json.RawMessage
		if json.Unmarshal(text, &want) != nil {
			return
		}
		if count < len(want) || !slices.EqualFunc(got, want, func(a []byte, b json.RawMessage) bool { return bytes.Equal(a, b) }) {
			t.Errorf("%s: got %q and the count %d, want %q", text, got, count, want)
		}
	})
}
