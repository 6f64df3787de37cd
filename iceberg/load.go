package iceberg

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/iceberg/tablemeta"
)

// This file serves the metadata of tables and views.

// The values of the query parameter snapshots.
const (
	allSnapshots        = "all"
	referencedSnapshots = "refs"
)

// loadResult is the response to a load, create, register or commit request.
type loadResult struct {
	File        string              `json:"metadata-location,omitempty"`
	Config      map[string]string   `json:"config,omitempty"`
	Credentials []storageCredential `json:"storage-credentials,omitempty"`
	metadata    []byte              // nil if the client has the response already
	etag        string
}

// encode returns the result as JSON, without scanning the metadata again.
func (r *loadResult) encode() []byte {
	out, _ := json.Marshal(r) // Strings always encode.
	if out = out[:len(out)-1]; len(out) > 1 {
		out = append(out, ',')
	}
	return append(append(append(slices.Grow(out, len(r.metadata)+16), `"metadata":`...), r.metadata...), '}')
}

// describe completes a result with the metadata of e.
func (c tableCall) describe(r *loadResult, e *entry, raw []byte) {
	r.File, r.metadata, r.etag = c.uri(e.File), raw, c.etag(e, allSnapshots, r.Config != nil)
}

// etag identifies a response. It is weak, because it ignores the compression. The ETag of a response with
// credentials changes well before they expire.
func (c tableCall) etag(e *entry, snapshots string, credentials bool) string {
	text := e.SHA256 + snapshots + e.File
	if credentials {
		text += fmt.Sprint("\n", c.signed.Identity.AccessKeyID, time.Now().Truncate(credentialLife/4).Unix())
	}
	return `W/"` + digest([]byte(text))[:32] + `"`
}

// current authorizes an action on the request's table or view, and reads its metadata.
func (c tableCall) current(read func(*entry) ([]byte, error), action auth.Action) (*entry, []byte, error) {
	for failed := ""; ; {
		e, err := c.find(c.get, c.id(), action)
		if err != nil {
			return nil, nil, err
		}
		raw, err := read(e)
		if !isCorrupt(err) || failed == e.File {
			return e, raw, err
		}
		failed = e.File // A later commit or a purge may have deleted the file.
	}
}

func (c tableCall) load() (any, error) {
	snapshots := strings.ToLower(cmp.Or(c.query.Get("snapshots"), allSnapshots))
	if snapshots != allSnapshots && snapshots != referencedSnapshots {
		return nil, badRequest("snapshots must be all or refs")
	}
	e, raw, err := c.current(c.loadMetadata, getObject)
	if err != nil {
		return nil, c.hideBehindTable(err)
	}
	etag := c.etag(e, snapshots, c.wantsCredentials())
	if known := strings.Join(c.r.Header.Values("If-None-Match"), ","); known == "*" || strings.Contains(known, strings.TrimPrefix(etag, "W/")) {
		return &loadResult{etag: etag}, nil
	}
	dataPath := ""
	if c.wantsCredentials() {
		dataPath = findDataPath(raw)
	}
	result, err := c.result(c.id(), e.Location, dataPath, false)
	result.File, result.metadata, result.etag = c.uri(e.File), raw, etag
	if err != nil || snapshots == allSnapshots || c.kind != kindTable {
		return result, err
	}
	m, err := c.s.committed.take(e, raw)
	if err != nil {
		return nil, err
	}
	result.metadata = m.(*tablemeta.Table).EncodeReferenced()
	c.s.committed.add(e, m, len(raw))
	return result, nil
}

func (c tableCall) exists() (any, error) {
	_, err := c.find(c.get, c.id(), getObject)
	return nil, c.hideBehindTable(err)
}
