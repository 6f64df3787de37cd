package remote

import (
	"net/http"
	"slices"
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
}

// storedHeaders lists the headers that are stored with an object.
var storedHeaders = []string{
	"content-type", "cache-control", "content-disposition", "content-encoding", "content-language", "expires", object.RedirectHeader,
}

// parseAttributes reads everything except the tags from the header of a GET or HEAD response.
func parseAttributes(h http.Header) (*Attributes, error) {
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
	hold := strings.ToUpper(h.Get("X-Amz-Object-Lock-Legal-Hold"))
	a.Lock.LegalHold, a.Lock.HoldOff = hold == "ON", hold == "OFF"
	if mode := strings.ToUpper(h.Get("X-Amz-Object-Lock-Mode")); mode != "" {
		until, err := time.Parse(time.RFC3339, h.Get("X-Amz-Object-Lock-Retain-Until-Date"))
		a.Lock.RetainMode = map[string]uint8{"GOVERNANCE": bucket.Governance, "COMPLIANCE": bucket.Compliance}[mode]
		if err != nil || a.Lock.RetainMode == 0 {
			return nil, errs.E(op, errs.Invalid, "the remote reports invalid Object Lock retention settings")
		}
		a.Lock.RetainUntil = until.Add(time.Second - 1).Truncate(time.Second).UTC() // Package object also rounds up.
	}
	return a, nil
}

// SortFields sorts fields by name.
func SortFields(fields []metadata.Field) {
	slices.SortFunc(fields, func(a, b metadata.Field) int { return strings.Compare(a.Name, b.Name) })
}
