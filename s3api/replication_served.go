package s3api

import (
	"errors"
	"net/http"

	"github.com/ostraka/ostraka/object"
)

// reportingServed adds ReplicaServedHeader to the response of a handler that stores or updates a replica.
// The sender then needs no further request, and no permission to read, to notice a hidden replica.
func reportingServed(handler func(*Handler, *call) (*response, error)) func(*Handler, *call) (*response, error) {
	return func(h *Handler, c *call) (*response, error) {
		p, err := handler(h, c)
		if err != nil {
			return nil, err
		}
		return p.setIfNotEmpty(ReplicaServedHeader, c.servedInstead()), nil
	}
}

// servedInstead returns the value of ReplicaServedHeader, or "" if it is unknown.
func (c *call) servedInstead() string {
	if c.info.Config.Replication() != nil { // The bucket's own writes may rightly be newer.
		return ReplicaServed
	}
	sent, _ := parseReplicaVersion(c.r.Header.Get(ReplicaVersionHeader)) // The handler has validated it.
	sentMarker := c.r.Method == http.MethodDelete

	current, err := c.h.Store.Head(c.ctx, c.info, c.key, object.GetOptions{})
	switch f, _ := errors.AsType[*object.Failure](err); {
	case isMissingObject(err) && sentMarker:
		return ReplicaServed
	case err == nil && !sentMarker:
		return c.compareServed(&current.Info, &sent)
	case err == nil:
		return current.Info.VersionID
	case f != nil && f.DeleteMarker:
		return f.VersionID
	}
	return ""
}

// compareServed is servedInstead for a replica with data. The sender chooses the replica's ETag, so a
// comparison of ETags would let it confirm a guess of the current object's data. That needs s3:GetObject.
func (c *call) compareServed(current *object.Info, sent *ReplicaVersion) string {
	if current.VersionID == sent.ID {
		return ReplicaServed
	}

	readable := c.allow("s3:GetObject", target{bucket: &c.info, key: c.key, object: current, implied: true}) == nil
	switch {
	case readable && current.ETag == sent.ETag:
		return ReplicaServed
	case !readable && sent.ID == object.NullVersion:
		return "" // The copy of a former mirror is above this version, and normally has the same data.
	}
	return current.VersionID
}
