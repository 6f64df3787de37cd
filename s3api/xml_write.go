package s3api

import (
	"strconv"
	"strings"
	"sync"
	"time"
	"unicode/utf8"
)

const (
	xmlHeader = `<?xml version="1.0" encoding="UTF-8"?>` + "\n"
	xmlns     = ` xmlns="http://s3.amazonaws.com/doc/2006-03-01/"`
)

// xmlBuf builds an XML document. Listings are the most frequent responses after GET, and
// reflection-based encoding is 14 times slower.
type xmlBuf struct{ b []byte }

// xmlBufs pools the buffers of long documents. A page of 1000 keys takes 400 KiB, and allocating
// that costs as much as filling it.
var xmlBufs sync.Pool

const xmlLong = 32 << 10 // minimum size of a pooled buffer

// newXML begins a document with the root's start tag in the API's namespace.
func newXML(root string, size int) *xmlBuf {
	var x *xmlBuf
	if size >= xmlLong {
		x, _ = xmlBufs.Get().(*xmlBuf)
	}
	if x == nil {
		x = &xmlBuf{b: make([]byte, 0, size)}
	}
	x.b = append(x.b, xmlHeader...)
	x.b = append(x.b, '<')
	x.b = append(x.b, root...)
	x.b = append(x.b, xmlns...)
	x.b = append(x.b, '>')
	return x
}

// release returns the buffer to the pool. It must no longer be in use.
func (x *xmlBuf) release() {
	if cap(x.b) >= xmlLong {
		x.b = x.b[:0]
		xmlBufs.Put(x)
	}
}

func (x *xmlBuf) open(name string) {
	x.b = append(x.b, '<')
	x.b = append(x.b, name...)
	x.b = append(x.b, '>')
}

func (x *xmlBuf) close(name string) {
	x.b = append(x.b, '<', '/')
	x.b = append(x.b, name...)
	x.b = append(x.b, '>')
}

// elem appends <name>value</name>.
func (x *xmlBuf) elem(name, value string) {
	x.open(name)
	x.b = appendEscaped(x.b, value)
	x.close(name)
}

// echo is like elem for text that repeats a part of the request, such as the key. The client already
// has the exact text and cannot request encoding-type=url, so a valid document matters more.
func (x *xmlBuf) echo(name, value string) { x.elem(name, replaceControls(value)) }

// replaceControls replaces the control characters that XML 1.0 forbids with U+FFFD.
func replaceControls(s string) string {
	return strings.Map(func(r rune) rune {
		if r < ' ' && r != '\t' && r != '\n' && r != '\r' {
			return utf8.RuneError
		}
		return r
	}, s)
}

// elemIfSet appends <name>value</name>, unless value is empty.
func (x *xmlBuf) elemIfSet(name, value string) {
	if value != "" {
		x.elem(name, value)
	}
}

func (x *xmlBuf) int(name string, v int64) {
	x.open(name)
	x.b = strconv.AppendInt(x.b, v, 10)
	x.close(name)
}

func (x *xmlBuf) bool(name string, v bool) {
	x.open(name)
	x.b = strconv.AppendBool(x.b, v)
	x.close(name)
}

// time appends a time with zero milliseconds, as on AWS, so that listings agree with Last-Modified,
// which has whole seconds.
func (x *xmlBuf) time(name string, t time.Time) {
	x.open(name)
	x.b = t.UTC().AppendFormat(x.b, time.RFC3339) // Package time has a fast path for this layout.
	x.b = append(x.b[:len(x.b)-len("Z")], ".000Z"...)
	x.close(name)
}

// lastModified appends the time of a listed version. An imported version keeps the milliseconds that
// its source listed, so that tools that compare listings see no change.
func (x *xmlBuf) lastModified(t time.Time, imported bool) {
	if !imported {
		x.time("LastModified", t)
		return
	}
	x.open("LastModified")
	x.b = t.UTC().AppendFormat(x.b, "2006-01-02T15:04:05.000Z")
	x.close("LastModified")
}

// etag appends an ETag element, with the quotes escaped as on AWS.
func (x *xmlBuf) etag(tag string) {
	x.b = append(x.b, "<ETag>&quot;"...)
	x.b = appendEscaped(x.b, tag)
	x.b = append(x.b, "&quot;</ETag>"...)
}

// key appends a key, prefix, delimiter or marker, percent-encoded when the client asked for it.
func (x *xmlBuf) key(name, value string, encode bool) {
	x.open(name)
	if encode {
		x.b = appendURLEncoded(x.b, value)
	} else {
		x.b = appendEscaped(x.b, value)
	}
	x.close(name)
}

// appendEscaped appends s as XML character data. As on AWS, control characters are written as
// numeric references, although XML 1.0 forbids them. Lenient parsers then read the key intact;
// clients with strict parsers must use encoding-type=url. Invalid UTF-8 becomes U+FFFD, which never
// affects keys, because they are valid UTF-8.
func appendEscaped(b []byte, s string) []byte {
	last := 0
	for i := 0; i < len(s); {
		c := s[i]
		if unreserved[c] {
			i++
			continue
		}
		if c >= utf8.RuneSelf {
			r, n := utf8.DecodeRuneInString(s[i:])
			if r == utf8.RuneError && n == 1 || r == 0xFFFE || r == 0xFFFF {
				b = append(b, s[last:i]...)
				b = append(b, "\uFFFD"...)
				last = i + n
			}
			i += n
			continue
		}
		var ref string
		switch {
		case c == '&':
			ref = "&amp;"
		case c == '<':
			ref = "&lt;"
		case c == '>':
			ref = "&gt;"
		case c == '"':
			ref = "&quot;"
		case c < 0x20:
			b = append(b, s[last:i]...)
			b = append(b, "&#x"...)
			b = strconv.AppendUint(b, uint64(c), 16)
			b = append(b, ';')
			i++
			last = i
			continue
		default:
			i++
			continue
		}
		b = append(b, s[last:i]...)
		b = append(b, ref...)
		i++
		last = i
	}
	return append(b, s[last:]...)
}

// appendURLEncoded percent-encodes s for encoding-type=url. Slashes are preserved, and a space
// becomes %20, because not every decoder accepts "+".
func appendURLEncoded(b []byte, s string) []byte {
	const hex = "0123456789ABCDEF"
	last := 0
	for i := 0; i < len(s); i++ {
		if c := s[i]; !unreserved[c] {
			b = append(append(b, s[last:i]...), '%', hex[c>>4], hex[c&15])
			last = i + 1
		}
	}
	return append(b, s[last:]...)
}

// unreserved marks the bytes that need no escaping in XML or with encoding-type=url.
var unreserved = func() (is [256]bool) {
	for _, c := range "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_.~/*" {
		is[c] = true
	}
	return is
}()
