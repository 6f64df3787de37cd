package s3api

import (
	"crypto/md5"
	"encoding/hex"
	"errors"
	"fmt"
	"strconv"

	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
)

// This file implements the capacity report of Veeam's Smart Object Storage API (SOSAPI). Veeam reads
// two objects with fixed keys, which the server generates if they are not stored. Their elements are
// those that MinIO sends.

const (
	sosapiFolder   = ".system-d26a9498-cb7c-4a87-a44a-8ae204f5ba6c/"
	sosapiSystem   = sosapiFolder + "system.xml"
	sosapiCapacity = sosapiFolder + "capacity.xml"
)

// isSOSAPIRequest reports whether a read that failed with err requests a generated object, and the
// caller may read it.
func (c *call) isSOSAPIRequest(err error, o *object.GetOptions) bool {
	return (c.key == sosapiSystem || c.key == sosapiCapacity) && errors.Is(err, object.ErrNoSuchKey) && o.VersionID == nil &&
		c.view == nil && c.h.Space != nil && !c.auth.Identity.Anonymous && c.allowRead(&object.Info{}) == nil
}

// serveSOSAPI responds with a generated object. notFound is the error from reading the stored one.
func (c *call) serveSOSAPI(notFound error, o *object.GetOptions, overrides []field, head bool) (*response, error) {
	space, err := c.h.Space(c.ctx, c.info, c.auth.Identity.AccountID)
	if err != nil {
		return nil, err
	}
	document := xmlHeader
	switch {
	case c.key == sosapiSystem: // The quotes are part of the values.
		document += `<SystemInfo><ProtocolVersion>"1.0"</ProtocolVersion><ModelName>"` + serverName + `"</ModelName>` +
			"<ProtocolCapabilities><CapacityInfo>" + strconv.FormatBool(space.Capacity > 0) + "</CapacityInfo>" +
			"<UploadSessions>false</UploadSessions><IAMSTS>false</IAMSTS></ProtocolCapabilities>" +
			"<SystemRecommendations><KbBlockSize>4096</KbBlockSize></SystemRecommendations></SystemInfo>"
	case space.Capacity == 0:
		return nil, c.readError(notFound)
	default:
		document += fmt.Sprintf("<CapacityInfo><Capacity>%d</Capacity><Available>%d</Available><Used>%d</Used></CapacityInfo>",
			space.Capacity, space.Available, space.Used)
	}
	sum := md5.Sum([]byte(document)) // Clients compare the ETag with the MD5 of the body.
	content := Content{Info: object.Info{Bucket: c.bucket, Key: c.key, Size: int64(len(document)), ETag: hex.EncodeToString(sum[:]), ModTime: c.h.Now(),
		Headers: []metadata.Field{{Name: "content-type", Value: "application/xml"}}}}
	if content.Offset, content.Length, content.Partial, err = o.Select(&content.Info); err != nil {
		return nil, err
	}
	c.rec.ObjectSize = content.Info.Size
	p := &response{body: []byte(document[content.Offset:][:content.Length]), length: content.Length, noBody: head}
	p.describe(c, &content.Info)
	p.override(overrides)
	p.setRange(&content)
	return p, nil
}
