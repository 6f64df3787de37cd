package remote

import (
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/checksum"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
)

// Attributes holds the properties of a version that are not part of its identity, in the form in which
// package object stores them.
type Attributes struct {
	Headers    []metadata.Field // such as content-type
	Meta       []metadata.Field // sorted by name
	Tags       []metadata.Field // sorted by name
	Lock       object.Lock
	Class      string             // as the remote names it; may be empty
	Encryption string             // "", bucket.AES256 or bucket.AWSKMS
	KMSKey     string             // the ID or ARN of the key, as the remote names it
	Checksum   *metadata.Checksum // nil if the remote reports none
	// EventHold is true if the version is under an Object Lock event hold. It then stays protected
	// until the hold is released, and for EventHoldDays after that.
	EventHold     bool
	EventHoldDays int
}

// LocalLock returns the lock of a local copy. Ostraka has no event holds, so a legal hold provides
// the open-ended protection.
func (a *Attributes) LocalLock() object.Lock {
	l := a.Lock
	if a.EventHold {
		l.LegalHold, l.HoldOff = true, false
	}
	return l
}

// RetentionFollowsHold reports whether the retain-until date may be only the result of the event
// hold. Such a date moves with the current time, so a copy cannot match it.
func (a *Attributes) RetentionFollowsHold(now time.Time) bool {
	return a.EventHold && a.Lock.RetainUntil.Before(now.AddDate(0, 0, a.EventHoldDays+1))
}

// storedHeaders lists the headers that are stored with an object.
var storedHeaders = []string{
	"content-type", "cache-control", "content-disposition", "content-encoding", "content-language", "expires", object.RedirectHeader,
}

// ParseAttributes reads everything except the tags from the header of a GET or HEAD response.
func ParseAttributes(h http.Header) (*Attributes, error) {
	a := &Attributes{Class: h.Get("X-Amz-Storage-Class"), KMSKey: h.Get("X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id")}
	if method := h.Get("X-Amz-Server-Side-Encryption"); strings.HasPrefix(method, bucket.AWSKMS) {
		a.Encryption = bucket.AWSKMS
	} else if method != "" {
		a.Encryption = bucket.AES256
	}
	for _, name := range storedHeaders {
		if value := strings.Join(h.Values(name), ","); value != "" {
			a.Headers = append(a.Headers, metadata.Field{Name: name, Value: value})
		}
	}
	for name, values := range h {
		if rest, ok := strings.CutPrefix(name, "X-Amz-Meta-"); ok {
			a.Meta = append(a.Meta, metadata.Field{Name: strings.ToLower(rest), Value: strings.Join(values, ",")})
		}
	}
	SortFields(a.Meta)
	for _, algorithm := range checksum.Algorithms() {
		if text := h.Get(algorithm.Header()); text != "" {
			if sum, parts, err := algorithm.DecodeValue(text); err == nil {
				a.Checksum = &metadata.Checksum{Algorithm: uint8(algorithm), Value: sum}
				if parts > 0 && algorithm.Permits(checksum.Composite) {
					a.Checksum.Composite, a.Checksum.Parts = true, uint32(parts)
				}
				break
			}
		}
	}
	if a.Checksum == nil {
		a.Checksum = googleChecksum(h)
	}
	if a.EventHold = strings.EqualFold(h.Get("X-Amz-Object-Lock-Event-Hold"), "ON"); a.EventHold {
		days, _ := strconv.ParseUint(h.Get("X-Amz-Object-Lock-Event-Hold-Duration-Days"), 10, 16)
		years, _ := strconv.ParseUint(h.Get("X-Amz-Object-Lock-Event-Hold-Duration-Years"), 10, 8)
		a.EventHoldDays = int(days + 366*years)
	}
	hold := strings.ToUpper(h.Get("X-Amz-Object-Lock-Legal-Hold"))
	a.Lock.LegalHold, a.Lock.HoldOff = hold == "ON", hold == "OFF"
	mode, date := strings.ToUpper(h.Get("X-Amz-Object-Lock-Mode")), h.Get("X-Amz-Object-Lock-Retain-Until-Date")
	if mode != "" && (date != "" || !a.EventHold) {
		until, err := time.Parse(time.RFC3339, date)
		a.Lock.RetainMode = map[string]uint8{"GOVERNANCE": bucket.Governance, "COMPLIANCE": bucket.Compliance}[mode]
		if err != nil || a.Lock.RetainMode == 0 {
			return nil, errs.E(op, errs.Invalid, "the remote reports invalid Object Lock retention settings")
		}
		a.Lock.RetainUntil = until.Add(time.Second - 1).Truncate(time.Second).UTC() // Package object also rounds up.
	}
	return a, nil
}

// googleChecksum returns the CRC32C that Google Cloud Storage reports for all objects, or nil. The
// ETag of a composite object is opaque, even if it looks like an MD5:
// https://cloud.google.com/storage/docs/hashes-etags
func googleChecksum(h http.Header) *metadata.Checksum {
	for hash := range strings.SplitSeq(strings.Join(h.Values("X-Goog-Hash"), ","), ",") {
		if text, ok := strings.CutPrefix(strings.TrimSpace(hash), "crc32c="); ok {
			if sum, err := checksum.CRC32C.Decode(text); err == nil {
				return &metadata.Checksum{Algorithm: uint8(checksum.CRC32C), Value: sum}
			}
		}
	}
	return nil
}

// SortFields sorts fields by name.
func SortFields(fields []metadata.Field) {
	slices.SortFunc(fields, func(a, b metadata.Field) int { return strings.Compare(a.Name, b.Name) })
}
