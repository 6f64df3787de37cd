package textenc

import (
	"bytes"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/internal/errs"
)

func TestDecodeFollowsTheByteOrderMark(t *testing.T) {
	for raw, want := range map[string]string{
		"":                                 "",
		"s":                                "s",
		"é\r\n":                            "é\r\n",
		"\ufeffé":                          "é",
		"\xff\xfe":                         "",
		"\xff\xfe\xe9\x00\x3d\xd8\x11\xdd": "é🔑",
		"\xfe\xff\x00\xe9\xd8\x3d\xdd\x11": "é🔑",
		"Latin-1 \xe9":                     "Latin-1 \xe9",
	} {
		got, err := Decode([]byte(raw))
		if err != nil || string(got) != want {
			t.Errorf("%q: got %q, %v; want %q", raw, got, err, want)
		}
	}
}

func TestDecodeRejectsTextThatItWouldMisread(t *testing.T) {
	for name, raw := range map[string]string{
		"UTF-16LE without a mark":         "a\x00b\x00",
		"UTF-16BE without a mark":         "\x00a\x00b",
		"UTF-32LE":                        "\xff\xfe\x00\x00a\x00\x00\x00",
		"UTF-16 with an appended newline": "\xff\xfea\x00\n",
	} {
		got, err := Decode([]byte(raw))
		if !errs.Is(err, errs.Invalid) || !strings.Contains(err.Error(), "UTF-8") {
			t.Errorf("%s: got %q, %v; want an error that names the conversion", name, got, err)
		}
	}
}

func FuzzDecode(f *testing.F) {
	for _, seed := range []string{"a", "\ufeffa", "\xff\xfea\x00", "\xfe\xff\xd8\x3d"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, raw []byte) {
		text, err := Decode(raw)
		isUnmarked := len(raw) > 0 && raw[0] < 0xef
		if err == nil && isUnmarked && !bytes.Equal(text, raw) {
			t.Errorf("%q has no byte order mark, but became %q", raw, text)
		}
	})
}
