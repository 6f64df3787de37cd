// Package textenc converts the text of files and request bodies to UTF-8.
package textenc

import (
	"strings"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"github.com/ostraka/ostraka/internal/errs"
)

// Decode removes a byte order mark, and converts UTF-16 that starts with one. It returns other text
// unchanged. The error is of kind Invalid, and names the remedy.
func Decode(raw []byte) ([]byte, error) {
	text, err := DecodeString(string(raw))
	return []byte(text), err
}

// DecodeString is like Decode. It does not copy text that has no byte order mark.
func DecodeString(raw string) (string, error) {
	const op = "textenc.Decode"
	text, _, err := transform.String(unicode.BOMOverride(transform.Nop), raw)
	switch {
	case err != nil:
		return "", errs.As(op, errs.Invalid, err)
	case strings.Contains(text, "\x00"):
		return "", errs.E(op, errs.Invalid, "the text contains zero bytes: if it is UTF-16 without a "+
			"byte order mark, convert it to UTF-8, for example with `iconv -f UTF-16LE -t UTF-8`")
	case strings.HasSuffix(text, "\uFFFD"):
		// This happens if a program has appended a single-byte newline to UTF-16.
		return "", errs.E(op, errs.Invalid, "the text ends with an incomplete character: save it again as UTF-8")
	}
	return text, nil
}
