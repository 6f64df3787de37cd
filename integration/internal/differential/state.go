package differential

import (
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"
)

// A place is a key in a bucket, or a bucket.
type place struct{ bucket, key string }

// stored returns the place that both servers use for p. They ignore a key's leading slashes.
func (p place) stored() place { return place{p.bucket, strings.TrimLeft(p.key, "/")} }

// A keyState is what the root user can learn about a key.
type keyState struct {
	facts      facts
	versionIDs []string          // newest first
	etags      map[string]string // by version ID, without quotes

	// These describe the current object, if there is one.
	etag     string // without quotes
	modified time.Time
}

func (k keyState) equal(other keyState) bool {
	return maps.Equal(k.facts, other.facts) && slices.Equal(k.versionIDs, other.versionIDs) && k.modified.Equal(other.modified)
}

// inspect reads the state of a key.
func (s *server) inspect(p place) keyState {
	p = p.stored()
	state := keyState{facts: facts{}, etags: map[string]string{}}

	listing := s.mustSend(newRequest("GET", place{bucket: p.bucket}, "versions", "", "prefix", p.key, "delimiter", "/", "encoding-type", "url"))
	hasObject := false
	for _, e := range listing.root.all("Version", "DeleteMarker") {
		if listing.decode(e.text("Key")) != p.key {
			continue
		}
		state.versionIDs = append(state.versionIDs, e.text("VersionId"))
		state.facts.add("history", e.name()+" "+listing.normalize("VersionId", e.text("VersionId")))
		if e.name() == "Version" {
			state.facts.add("versions", e.text("Size")+" bytes")
			state.etags[e.text("VersionId")] = strings.Trim(e.text("ETag"), `"`)
			hasObject = hasObject || e.text("IsLatest") == "true"
		}
	}
	if !hasObject {
		return state
	}

	object := s.send(newRequest("GET", p))
	maps.Copy(state.facts, object.facts(true))
	delete(state.facts, "x-amz-version-id") // The history has it.
	state.facts["status"] = object.outcome()
	state.etag = strings.Trim(object.header.Get("Etag"), `"`)
	state.modified, _ = http.ParseTime(object.header.Get("Last-Modified")) // A missing header is a fact.

	if state.facts["x-amz-tagging-count"] != "" {
		delete(state.facts, "x-amz-tagging-count")
		state.facts["tags"] = s.send(newRequest("GET", p, "tagging", "")).tags()
	}
	return state
}

// erase removes all versions of a key.
func (s *server) erase(p place) {
	p = p.stored()
	for _, id := range s.states[p].versionIDs {
		version := setParameter("versionId", id)
		if p.bucket == lockedBucket {
			// This fails for a delete marker.
			s.send(newDocument("PUT", p, "legal-hold", "<LegalHold><Status>OFF</Status></LegalHold>").with(version))
		}
		s.mustSend(newRequest("DELETE", p).with(version, bypassRetention))
	}
	delete(s.states, p)

	// After versioning was suspended, MinIO can keep a null delete marker that only a forced deletion
	// removes. On a folder, that would also delete the contents.
	if p.bucket == toggledBucket && !strings.HasSuffix(p.key, "/") && len(s.inspect(p).versionIDs) > 0 {
		s.mustSend(newRequest("DELETE", p).with(setHeader("x-minio-force-delete", "true")))
	}
}
