package differential

import (
	"encoding/xml"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
)

// This file decides whether a difference is accepted. Whatever a rule says, these conditions hold:
//
//   - If Ostraka rejects a request, it has changed nothing.
//   - If only Ostraka serves a request, its response and the effect are those that MinIO gives for an
//     equivalent request of the same user. The comparison sends that request to MinIO. If MinIO cannot
//     copy a part from a source, the part has the data that MinIO returns for the source.
//   - Ostraka serves no request that MinIO denies, unless MinIO's public permissions allow it, and no
//     write whose condition MinIO finds false.
//   - The facts that match protectedFact are equal. A listing can differ only if Ostraka's follows
//     from the versions that MinIO has. Ostraka can keep a version that MinIO replaces, but never
//     the reverse. It also removes a null delete marker on request, which can uncover a version,
//     and it hides a key whose deletion MinIO acknowledges without any effect.
//   - If a stored attribute differs, Ostraka has the value that the request sent, a default type,
//     or the Expires of a copy's source.

var (
	// protectedFact matches the data, the existence and the accessibility of objects and settings.
	protectedFact = whole(`(then )*(outcome|status|data|content-length|content-range|versions|public|entries|KeyCount|` +
		`Error/Key|Part/(PartNumber|Size|ETag)|Upload/Key|ObjectSize|then x-amz-object-lock-mode|anonymous .*)`)
	versionsFact  = whole(`(then )+versions`)
	attributeFact = whole(`(then )+(tags|x-amz-meta-.*|content-(type|encoding|language|disposition)|cache-control|expires)`)

	// effectPrefix matches the part of a fact's name that identifies one of the written keys.
	effectPrefix = regexp.MustCompile(`^(then )+`)
)

// nullMarker is the entry of a null delete marker in a key's history.
const nullMarker = "DeleteMarker null"

// An exchange is a call with the observations of both servers.
type exchange struct {
	call           call
	minio, ostraka observation
}

// A difference is a fact with different values.
type difference struct{ fact, minio, ostraka string }

const (
	outcomeFact = "outcome"
	changedFact = "the failed request has changed the state"
)

func (e *exchange) differences() []difference {
	if !e.ostraka.succeeded() && e.ostraka.hasChanged {
		return []difference{{fact: changedFact}}
	}
	if e.minio.outcome() != e.ostraka.outcome() {
		return []difference{{outcomeFact, e.minio.outcome(), e.ostraka.outcome()}}
	}
	if !e.ostraka.succeeded() {
		return nil
	}

	names := maps.Clone(e.minio.facts)
	maps.Copy(names, e.ostraka.facts)
	var differences []difference
	for _, name := range slices.Sorted(maps.Keys(names)) {
		if e.minio.facts[name] != e.ostraka.facts[name] {
			differences = append(differences, difference{name, e.minio.facts[name], e.ostraka.facts[name]})
		}
	}
	return differences
}

// A verdict is the result of an exchange.
type verdict struct {
	exchange exchange
	repeated *call // the equivalent call that MinIO's observation belongs to, if any
	accepted []*acceptedDifference
	unlisted []difference
}

// A judge applies a list of accepted differences.
type judge struct {
	list []acceptedDifference

	// These use MinIO.
	observe         func(call) observation
	expectedEntries func(request) string
	expectedPart    func(call) string
}

// decide returns the verdict on an exchange. If it sends an equivalent call to MinIO, the verdict
// has that observation instead of the first.
func (j judge) decide(e exchange) verdict {
	var rewrites []*acceptedDifference
	var repeated *call
	onMinIO := e.call

	const maxRewrites = 3 // one for each variation, and one for the user
	for {
		v := verdict{exchange: e, repeated: repeated, accepted: slices.Clone(rewrites)}
		for _, d := range e.differences() {
			if accepted := j.find(e, d); accepted != nil {
				v.accepted = append(v.accepted, accepted)
			} else {
				v.unlisted = append(v.unlisted, d)
			}
		}
		if len(v.unlisted) == 0 || len(rewrites) == maxRewrites {
			return v
		}

		next, accepted := j.findEquivalent(e, onMinIO)
		if accepted == nil {
			return v
		}
		onMinIO = next
		repeated = &next
		rewrites = append(rewrites, accepted)
		e.minio = j.observe(next)
	}
}

// find returns the accepted difference that covers d, or nil.
func (j judge) find(e exchange, d difference) *acceptedDifference {
	for i := range j.list {
		for _, r := range j.list[i].rules {
			if r.selects(e.call) && j.covers(r, e, d) {
				return &j.list[i]
			}
		}
	}
	return nil
}

func (j judge) covers(r rule, e exchange, d difference) bool {
	isRejected := d.fact == outcomeFact && e.ostraka.status >= 400
	switch r.kind {
	case rejection:
		return isRejected && r.ostraka.MatchString(d.ostraka)
	case entryRejection:
		return !e.ostraka.hasChanged && r.ostraka.MatchString(e.ostraka.facts["Error/Code"])
	case otherError:
		return isRejected && !e.minio.succeeded() && r.minio.MatchString(d.minio) && r.ostraka.MatchString(d.ostraka)
	case moreVersions:
		return versionsFact.MatchString(d.fact) && hasOneMore(d.ostraka, d.minio)
	case nullMarkerRemoval:
		theirs := e.minio.facts["then history"]
		ours := e.ostraka.facts["then history"]
		return e.minio.succeeded() && !e.minio.isDenied() && hasOneMore(theirs, ours) &&
			strings.Contains(theirs, nullMarker) && !strings.Contains(ours, nullMarker)
	case nullMarkerRenewal:
		key := effectPrefix.FindString(d.fact)
		return key != "" && d.ostraka == "" && e.hasRenewedNullMarker(key)
	case correctPart:
		isCopied := d.fact == outcomeFact && e.ostraka.succeeded()
		return isCopied && !e.minio.isDenied() && e.minio.status != http.StatusPreconditionFailed &&
			r.minio.MatchString(d.minio) && partETag(e.ostraka) == j.expectedPart(e.call)
	case correctListing:
		isListed := e.ostraka.succeeded() && (d.fact == "entries" || d.fact == outcomeFact)
		return isListed && !e.minio.isDenied() && r.minio.MatchString(e.minio.outcome()) &&
			e.ostraka.facts["entries"] == j.expectedEntries(e.call.request())
	case detail:
		isDefaultType := d.fact == "then content-type" && (d.minio == "" || d.ostraka == "application/octet-stream")
		isCopiedExpiry := d.fact == "then expires" && d.minio == "" && e.call.operation == "CopyObject"
		isWrongAttribute := attributeFact.MatchString(d.fact) && !e.call.sends(d.ostraka) && !isDefaultType && !isCopiedExpiry
		if d.fact == changedFact || protectedFact.MatchString(d.fact) || isWrongAttribute {
			return false
		}
		return r.fact.MatchString(d.fact) && r.minio.MatchString(d.minio) && r.ostraka.MatchString(d.ostraka)
	}
	return false
}

// hasRenewedNullMarker reports whether a key differs only in the position of its null delete marker,
// which is current on Ostraka. prefix is the prefix of the key's facts.
func (e *exchange) hasRenewedNullMarker(prefix string) bool {
	history := strings.Split(e.minio.facts[prefix+"history"], valueSeparator)
	i := slices.Index(history, nullMarker)
	if i < 1 {
		return false
	}

	renewed := slices.Concat([]string{nullMarker}, history[:i], history[i+1:])
	return e.ostraka.facts[prefix+"history"] == strings.Join(renewed, valueSeparator) &&
		e.ostraka.facts[prefix+"versions"] == e.minio.facts[prefix+"versions"]
}

// hasOneMore reports whether the values of a fact are those of another, and one more.
func hasOneMore(longer, shorter string) bool {
	values := strings.Split(longer, valueSeparator)
	for i := range values {
		if strings.Join(slices.Concat(values[:i], values[i+1:]), valueSeparator) == shorter {
			return true
		}
	}
	return false
}

// sends reports whether the call, or the start of its upload, has sent a value.
func (c call) sends(value string) bool {
	return c.request().sends(value) || c.start != nil && c.start.sends(value)
}

// sends reports whether a header, a form field or the tags in the document have the value.
func (r request) sends(value string) bool {
	sent := slices.Concat(slices.Collect(maps.Values(r.header))...)
	if r.form != nil {
		sent = slices.AppendSeq(sent, maps.Values(r.form.fields))
	}
	var document response
	_, tagging, _ := strings.Cut(r.body, "<Tagging") // The prolog can name an encoding that package xml lacks.
	if r.isDocument && xml.Unmarshal([]byte("<Tagging"+tagging), &document.root) == nil && document.tags() != "" {
		sent = append(sent, document.tags())
	}
	return slices.ContainsFunc(sent, func(text string) bool {
		unescaped, err := url.QueryUnescape(text)
		return text == value || err == nil && unescaped == value
	})
}

func (o observation) isDenied() bool {
	return o.status == http.StatusForbidden || strings.Contains(o.facts["Error/Code"], "AccessDenied")
}

// findEquivalent returns a call that Ostraka may treat like the one that MinIO got, and the accepted
// difference that says so. If there is none, that is nil.
func (j judge) findEquivalent(e exchange, onMinIO call) (call, *acceptedDifference) {
	isDenied := e.minio.isDenied()
	isWrite := !e.call.plain.isRead()
	isConditionFalse := e.minio.status == http.StatusPreconditionFailed && isWrite
	// A successful write can have effects that the call does not observe, such as a new upload.
	if e.minio.hasChanged || isConditionFalse || isWrite && e.minio.succeeded() && !isDenied {
		return call{}, nil
	}

	kind := equivalent
	if isDenied {
		kind = publicAccess
	}
	for i := range j.list {
		for _, r := range j.list[i].rules {
			if r.kind != kind || !r.selects(onMinIO) || e.minio.facts[r.minioFact] != r.minioValue {
				continue
			}
			if next, ok := r.rewrite(onMinIO); ok {
				return next, &j.list[i]
			}
		}
	}
	return call{}, nil
}
