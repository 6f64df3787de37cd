// Package jsonscan examines JSON without decoding it, so that an endpoint can reject a request body
// whose decoded form would be far larger than its text. It allocates nothing, and does not validate
// syntax.
//
// The server's rule is that decoding a body takes at most ten times the endpoint's size limit, plus
// 1 MiB. TestDecodingIsBounded in package server measures that.
package jsonscan

import (
	"fmt"
	"iter"
	"unicode/utf8"

	"github.com/ostraka/ostraka/internal/errs"
)

// maxDepth limits nesting, because decoders recurse.
const maxDepth = 512

// MaxElements returns the number of elements that an endpoint can afford to decode if it accepts bodies
// of up to bodyLimit bytes. A decoded element takes up to about 300 bytes.
func MaxElements(bodyLimit int) int { return bodyLimit/32 + 2048 }

// Check returns an error of kind Invalid if text has more than maxElements elements, is nested too
// deeply, or is not UTF-8, which a decoder would expand to three times its size.
func Check(text []byte, maxElements int) error {
	const op = "jsonscan.Check"
	switch elements, depth := Count(text); {
	case elements > maxElements:
		return errs.E(op, errs.Invalid, fmt.Sprintf("the JSON has more than %d elements", maxElements))
	case depth > maxDepth:
		return errs.E(op, errs.Invalid, fmt.Sprintf("the JSON is nested more than %d levels deep", maxDepth))
	case !utf8.Valid(text):
		return errs.E(op, errs.Invalid, "the JSON is not valid UTF-8")
	}
	return nil
}

// Count returns the number of array elements and object members in text, and its depth of nesting. An
// empty array or object counts as having one element.
func Count[T string | []byte](text T) (elements, depth int) {
	for i, level := 0, 0; i < len(text); i++ {
		switch text[i] {
		case '"':
			i = closingQuote(text, i)
		case '[', '{':
			level++
			elements, depth = elements+1, max(depth, level)
		case ']', '}':
			level--
		case ',':
			elements++
		}
	}
	return elements, depth
}

// Elements returns the text of each element of a valid JSON array, without surrounding white space.
func Elements(array []byte) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		start, end, level := -1, 0, 0
		for i := 0; i < len(array); i++ {
			c := array[i]
			switch {
			case c <= ' ':
				continue
			case level == 1 && (c == ',' || c == ']'):
				if start >= 0 && !yield(array[start:end]) {
					return
				}
				start = -1
				continue
			case level == 1 && start < 0:
				start = i
			}
			switch c {
			case '"':
				i = closingQuote(array, i)
			case '[', '{':
				level++
			case ']', '}':
				level--
			}
			end = min(i+1, len(array))
		}
	}
}

// closingQuote returns the index of the end of the string that starts at i. If the string does not end,
// the index is beyond the text.
func closingQuote[T string | []byte](text T, i int) int {
	for i++; i < len(text) && text[i] != '"'; i++ {
		if text[i] == '\\' {
			i++
		}
	}
	return i
}
