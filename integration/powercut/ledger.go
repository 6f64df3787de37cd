//go:build linux

package main

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// content identifies the data of an object, which is derived from id and size. An id of 0 means
// that the object does not exist.
type content struct {
	id   uint64
	size int64
}

var nothing content

func (c content) String() string {
	if c == nothing {
		return "nothing"
	}
	return fmt.Sprintf("body %x of %d bytes", c.id, c.size)
}

// entry is the ledger's state for one key. It holds the content that was last acknowledged or read
// and, in order, the contents of later requests that received no response. Each key has one writer
// at a time.
type entry struct {
	is    content
	maybe []content
	past  []string // recent history, for failure messages
}

const historyLength = 12

func (e *entry) note(format string, args ...any) {
	if len(e.past) == historyLength {
		e.past = e.past[1:]
	}
	e.past = append(e.past, time.Now().UTC().Format("15:04:05.000 ")+fmt.Sprintf(format, args...))
}

func (e *entry) story() string { return "\n\t" + strings.Join(e.past, "\n\t") }

func (e *entry) allows(c content) bool { return e.is == c || slices.Contains(e.maybe, c) }

func (e *entry) String() string {
	if len(e.maybe) == 0 {
		return e.is.String()
	}
	return fmt.Sprintf("%v, or from a request without a response %v", e.is, e.maybe)
}

// outcome is the result of a request.
type outcome int

const (
	acknowledged outcome = iota
	refused              // 4xx response, or never sent: the request has no effect
	unknown              // no response, or 5xx: the request may have taken effect
)

// tried records the outcome of a request that set the key to c.
func (e *entry) tried(c content, o outcome, err error) {
	switch o {
	case acknowledged:
		e.note("acknowledged: %v", c)
		e.is, e.maybe = c, nil
	case unknown:
		e.note("no response: %v (%v)", c, err)
		e.maybe = append(e.maybe, c)
	case refused:
		e.note("rejected: %v (%v)", c, err)
	}
}

// seen records that a read returned c, which the entry must allow. Reads are monotonic, so earlier
// contents are ruled out. Later attempts remain possible, because a request without a response can
// still take effect until a later one is acknowledged.
func (e *entry) seen(c content) {
	if e.is == c {
		return
	}
	e.note("read: %v", c)
	i := slices.Index(e.maybe, c)
	e.is, e.maybe = c, slices.Clone(e.maybe[i+1:])
}
