package s3api

import (
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/ostraka/ostraka/internal/textenc"
)

// This file contains the parser for request bodies. It accepts XML 1.0 without document types, is
// strict and bounded, and is several times faster than encoding/xml, which matters for completions
// with 10,000 parts. Namespaces are not resolved, because clients send elements with the API's
// namespace, with a prefix, or with neither. Unlike in XML, a numeric reference may denote a
// control character, because keys that contain one cannot be written otherwise.

const (
	maxXMLDepth = 16
	maxXMLNodes = 200_000
)

// element is a parsed XML element. It has child elements or text, but never both. Its strings share
// memory with the source document.
type element struct {
	name     string
	text     string // character data with references resolved; blank if the element has children
	kind     string // value of the xsi:type attribute, used by ACL grantees
	children []element
}

var errXML = fail("MalformedXML", "")

// overLimit returns the error for a document that exceeds a limit. The code is the one that AWS
// returns, and the message names the limit.
func overLimit(subject string, limit int, unit string) *failure {
	return fail("MalformedXML", fmt.Sprintf("%s can have at most %d %s.", subject, limit, unit))
}

// parseXML parses a whole document and returns its root element.
func parseXML(doc string) (*element, error) {
	text, err := textenc.DecodeString(doc)
	if err != nil {
		return nil, errXML
	}
	p := xmlParser{s: text}
	if strings.HasPrefix(p.s, "<?xml") && !p.skipInstruction() {
		return nil, errXML
	}
	if !p.skipMisc() {
		return nil, errXML
	}
	// Compute an upper bound on the number of elements: each contains a < and a /, and is at least
	// as long as <a/>.
	p.scratch = make([]element, min(strings.Count(p.s, "<"), strings.Count(p.s, "/"), len(p.s)/len("<a/>"), maxXMLNodes-1))
	var root element
	if !p.element(&root, 0) || !p.skipMisc() || p.i != len(p.s) {
		if p.exceeded != nil {
			return nil, p.exceeded
		}
		return nil, errXML
	}
	return &root, nil
}

type xmlParser struct {
	s string
	i int
	// scratch stores all elements except the root in one allocation. scratch[:waiting] holds the
	// children of elements whose end tag has not been reached yet. When an element ends, its
	// children are moved to the end of room, and room is shortened to exclude them.
	scratch []element
	waiting int
	// exceeded is set if parsing stopped at a limit.
	exceeded *failure
}

// adopt makes the pending elements from index first onward the children of e.
func (p *xmlParser) adopt(e *element, first int) {
	if first == p.waiting {
		return
	}
	at := len(p.scratch) - (p.waiting - first)
	e.children = p.scratch[at:len(p.scratch):len(p.scratch)]
	copy(e.children, p.scratch[first:p.waiting])
	p.scratch, p.waiting = p.scratch[:at], first
}

func (p *xmlParser) has(prefix string) bool { return strings.HasPrefix(p.s[p.i:], prefix) }

func (p *xmlParser) space() {
	for p.i < len(p.s) && isSpace(p.s[p.i]) {
		p.i++
	}
}

func isSpace(c byte) bool { return c == ' ' || c == '\t' || c == '\r' || c == '\n' }

// skipTo skips n bytes, then moves past the next occurrence of end and returns the text before it,
// which must be valid XML characters.
func (p *xmlParser) skipTo(n int, end string) (string, bool) {
	start := p.i + n
	j := strings.Index(p.s[start:], end)
	if j < 0 || !validChars(p.s[start:start+j]) {
		return "", false
	}
	p.i = start + j + len(end)
	return p.s[start : start+j], true
}

func (p *xmlParser) skipInstruction() bool {
	_, ok := p.skipTo(2, "?>")
	return ok
}

func (p *xmlParser) skipComment() bool {
	body, ok := p.skipTo(4, "-->")
	return ok && !strings.Contains(body, "--") && !strings.HasSuffix(body, "-")
}

// skipMisc skips the whitespace, comments and processing instructions around the root element.
func (p *xmlParser) skipMisc() bool {
	for {
		p.space()
		switch {
		case p.has("<!--"):
			if !p.skipComment() {
				return false
			}
		case p.has("<?"):
			if p.has("<?xml ") || !p.skipInstruction() {
				return false
			}
		default:
			return true
		}
	}
}

// name parses an XML name. raw includes the namespace prefix and short does not. short is "" if the
// name is malformed.
func (p *xmlParser) name() (raw, short string) {
	s, end := p.s, p.i
	for end < len(s) && s[end]|0x20 >= 'a' && s[end]|0x20 <= 'z' {
		end++
	}
	letters := end
	for ; end < len(s); end++ {
		c := s[end]
		inName := c|0x20 >= 'a' && c|0x20 <= 'z' || c == '_' || c == ':' || c >= 0x80 || end > p.i && (c >= '0' && c <= '9' || c == '-' || c == '.')
		if !inName {
			break
		}
	}
	raw, p.i = s[p.i:end], end
	switch {
	case end == letters: // the common case: only letters
		return raw, raw
	case !validChars(raw):
		return raw, ""
	}
	return raw, local(raw)
}

// local returns a name without its namespace prefix, or "" if the name is malformed.
func local(name string) string {
	prefix, rest, ok := strings.Cut(name, ":")
	if !ok {
		return name
	}
	if prefix == "" || strings.Contains(rest, ":") || rest == "" || rest[0] == '-' || rest[0] == '.' || rest[0] >= '0' && rest[0] <= '9' {
		return ""
	}
	return rest
}

// element parses the element that begins at the cursor.
func (p *xmlParser) element(e *element, depth int) bool {
	if depth >= maxXMLDepth {
		p.exceeded = overLimit("An XML document", maxXMLDepth, "levels of nesting")
		return false
	}
	if !p.has("<") {
		return false
	}
	p.i++
	var raw string
	if raw, e.name = p.name(); e.name == "" {
		return false
	}
	for {
		before := p.i
		p.space()
		if p.has("/>") {
			p.i += 2
			return true
		}
		if p.has(">") {
			p.i++
			break
		}
		if p.i == before {
			return false
		}
		name, value, ok := p.attribute()
		if !ok {
			return false
		}
		if name == "type" {
			e.kind = value
		}
	}
	return p.content(e, depth) && p.endTag(raw)
}

func (p *xmlParser) attribute() (name, value string, ok bool) {
	if _, name = p.name(); name == "" {
		return "", "", false
	}
	p.space()
	if !p.has("=") {
		return "", "", false
	}
	p.i++
	p.space()
	if p.i >= len(p.s) || p.s[p.i] != '"' && p.s[p.i] != '\'' {
		return "", "", false
	}
	value, ok = p.skipTo(1, p.s[p.i:p.i+1])
	if !ok || strings.Contains(value, "<") {
		return "", "", false
	}
	value, ok = resolve(value)
	return name, value, ok
}

// content parses the text and children of e, and stops with the cursor at e's end tag.
func (p *xmlParser) content(e *element, depth int) bool {
	var text string
	var joined strings.Builder // used only if the text has several pieces
	first := p.waiting
	add := func(s string) {
		switch {
		case text == "":
			text = s
		case s != "":
			if joined.Len() == 0 {
				joined.WriteString(text)
			}
			joined.Grow(len(s)) // Unlike WriteString, this doubles the capacity.
			joined.WriteString(s)
			text = joined.String()
		}
	}
	for {
		j := 0
		if !p.has("<") {
			j = strings.IndexByte(p.s[p.i:], '<')
		}
		if j < 0 {
			return false
		}
		if j > 0 {
			raw := p.s[p.i : p.i+j]
			s, ok := resolve(raw)
			if !ok || !validChars(raw) || strings.Contains(raw, "]]>") {
				return false
			}
			add(s)
			p.i += j
		}
		switch {
		case p.has("</"):
			if p.adopt(e, first); len(e.children) > 0 && text != "" && strings.TrimLeft(text, " \t\r\n") != "" {
				return false // none of the API's elements has mixed content
			}
			e.text = text
			return true
		case p.has("<!--"):
			if !p.skipComment() {
				return false
			}
		case p.has("<![CDATA["):
			s, ok := p.skipTo(len("<![CDATA["), "]]>")
			if !ok {
				return false
			}
			add(newlines(s))
		case p.has("<?"):
			if p.has("<?xml ") || !p.skipInstruction() {
				return false
			}
		case p.has("<!"):
			return false
		default:
			if p.waiting == len(p.scratch) {
				if strings.Count(p.s, "/") >= maxXMLNodes {
					p.exceeded = overLimit("An XML document", maxXMLNodes, "elements")
				}
				return false
			}
			kid := &p.scratch[p.waiting]
			p.waiting++
			if *kid = (element{}); !p.element(kid, depth+1) {
				return false
			}
		}
	}
}

func (p *xmlParser) endTag(raw string) bool {
	p.i += 2
	if !p.has(raw) {
		return false
	}
	p.i += len(raw)
	p.space()
	if !p.has(">") {
		return false
	}
	p.i++
	return true
}

// validChars reports whether s consists of XML 1.0 characters in UTF-8.
func validChars(s string) bool {
	ascii := true
	for i := 0; i < len(s); i++ {
		if c := s[i]; c < 0x20 && c != '\t' && c != '\n' && c != '\r' {
			return false
		} else if c >= 0x80 {
			ascii = false
		}
	}
	return ascii || utf8.ValidString(s) && !strings.Contains(s, "\uFFFE") && !strings.Contains(s, "\uFFFF")
}

// newlines normalizes line ends, as every XML parser does.
func newlines(s string) string {
	return strings.ReplaceAll(strings.ReplaceAll(s, "\r\n", "\n"), "\r", "\n")
}

// resolve expands the XML entity and character references in s, and normalizes line endings.
func resolve(s string) (string, bool) {
	if strings.IndexByte(s, '&') < 0 {
		return newlines(s), true
	}
	var b strings.Builder
	b.Grow(len(s))
	for {
		i := strings.IndexByte(s, '&')
		if i < 0 {
			b.WriteString(newlines(s))
			return b.String(), true
		}
		b.WriteString(newlines(s[:i]))
		s = s[i+1:]
		end := strings.IndexByte(s, ';')
		if end < 1 || end > 12 {
			return "", false
		}
		ref := s[:end]
		s = s[end+1:]
		switch ref {
		case "amp":
			b.WriteByte('&')
		case "lt":
			b.WriteByte('<')
		case "gt":
			b.WriteByte('>')
		case "quot":
			b.WriteByte('"')
		case "apos":
			b.WriteByte('\'')
		default:
			r, ok := charRef(ref)
			if !ok {
				return "", false
			}
			b.WriteRune(r)
		}
	}
}

// charRef parses a numeric character reference of the form #N (decimal) or #xN (hexadecimal).
func charRef(ref string) (rune, bool) {
	digits, base := strings.TrimPrefix(ref, "#"), 10
	if len(digits) == len(ref) {
		return 0, false
	}
	if strings.HasPrefix(digits, "x") {
		digits, base = digits[1:], 16
	}
	if digits == "" {
		return 0, false
	}
	var r rune
	for i := 0; i < len(digits); i++ {
		d := hexDigit(digits[i])
		if d < 0 || d >= base {
			return 0, false
		}
		if r = r*rune(base) + rune(d); r > utf8.MaxRune {
			return 0, false
		}
	}
	if r == 0 || r >= 0xD800 && r < 0xE000 || r == 0xFFFE || r == 0xFFFF {
		return 0, false
	}
	return r, true
}

func hexDigit(c byte) int {
	switch {
	case c >= '0' && c <= '9':
		return int(c - '0')
	case c >= 'a' && c <= 'f':
		return int(c-'a') + 10
	case c >= 'A' && c <= 'F':
		return int(c-'A') + 10
	}
	return -1
}

// trimmed is the text without the white space around it.
func (e *element) trimmed() string {
	s := e.text
	for s != "" && isSpace(s[0]) {
		s = s[1:]
	}
	for s != "" && isSpace(s[len(s)-1]) {
		s = s[:len(s)-1]
	}
	return s
}

// leaf reports whether e has no children.
func (e *element) leaf() bool { return len(e.children) == 0 }
