package s3api

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/object"
)

// This file defines the headers with which one Ostraka site replicates to another. See
// docs/internals/replication-protocol.md.

const (
	// ReplicaProtocolHeader turns a request into a replica request, and confirms it in the response.
	// Its value is ReplicaProtocol. Releases without replication reject it with NotImplemented.
	ReplicaProtocolHeader = "X-Amz-Replication-Protocol"
	// ReplicaProtocol is the version of the protocol.
	ReplicaProtocol = "1"
	// ReplicaVersionHeader holds an encoded ReplicaVersion.
	ReplicaVersionHeader = "X-Amz-Replication-Version"
	// ReplicaBucketHeader holds the BucketIdentity of the destination, in the response to a probe.
	ReplicaBucketHeader = "X-Amz-Replication-Bucket"
	// ReplicaSourceHeader is "true" in the response to a probe if the bucket has replication rules.
	ReplicaSourceHeader = "X-Amz-Replication-Source"
	// ReplicaLockHeader is "true" in the response to a probe if the bucket has Object Lock.
	ReplicaLockHeader = "X-Amz-Bucket-Object-Lock-Enabled"
	// ReplicaPrefixHeader holds a query-escaped key pattern such as "photos/*" in a probe. The response
	// then lists in ReplicaMissingHeader the replication actions that no policy allows for these keys.
	ReplicaPrefixHeader = "X-Amz-Replication-Prefix"
	// ReplicaMissingHeader holds action names, separated by spaces.
	ReplicaMissingHeader = "X-Amz-Replication-Missing-Actions"
	// ReplicaServedHeader is ReplicaServed in the response to a replica request if the key's current object
	// equals the replica, or if the bucket has replication rules. Otherwise, it is the current version's ID.
	// Another version counts as equal only if the sender may read it.
	ReplicaServedHeader = "X-Amz-Replication-Served"
	// ReplicaServed is a value of ReplicaServedHeader.
	ReplicaServed = "true"
	// ReplicateObjectAction permits storing and updating replicas.
	ReplicateObjectAction = "s3:ReplicateObject"
	// ReplicateDeleteAction permits storing replicas of delete markers.
	ReplicateDeleteAction = "s3:ReplicateDelete"
	// ReplicaSubresource selects the request that updates the tags and lock of a version.
	ReplicaSubresource = "replicaAttributes"
	// ReplicationStatusHeader holds object.Info.Replication in responses to GET and HEAD.
	ReplicationStatusHeader = "X-Amz-Replication-Status"
)

// BucketIdentity returns a value that distinguishes b from all other buckets, including its copy in a
// store that was restored from a backup. storeID is Config.StoreID.
func BucketIdentity(storeID string, b *bucket.Bucket) string {
	sum := sha256.Sum256([]byte(storeID + "/" + strconv.FormatUint(b.ID, 10)))
	return hex.EncodeToString(sum[:16])
}

// ReplicaVersion identifies a version of the source, and the age of its mutable attributes.
type ReplicaVersion struct {
	ID      string
	ETag    string // empty for a delete marker
	ModTime time.Time
	// Destination is the BucketIdentity of the bucket that the sender expects to reach, or "".
	Destination string
	object.Replica
}

// Encode returns the value of ReplicaVersionHeader, which has the form of a URL query.
func (v *ReplicaVersion) Encode() string {
	number := func(n uint64) []string { return []string{strconv.FormatUint(n, 10)} }
	q := url.Values{
		"id": {v.ID}, "etag": {v.ETag}, "time": {strconv.FormatInt(v.ModTime.UnixNano(), 10)}, "seq": number(v.Seq),
		"tags": number(v.Stamps.Tags), "retention": number(v.Stamps.Retention), "hold": number(v.Stamps.Hold),
	}
	if len(v.Via) > 0 {
		q.Set("via", strings.Join(v.Via, "."))
	}
	if v.Destination != "" {
		q.Set("destination", v.Destination)
	}
	return q.Encode()
}

// parseReplicaVersion decodes the output of Encode. It ignores unknown fields.
func parseReplicaVersion(text string) (v ReplicaVersion, err error) {
	q, err := parseQuery(text)
	number := func(name string) uint64 {
		n, failed := strconv.ParseUint(q.get(name), 10, 63)
		err = cmp.Or(err, failed)
		return n
	}
	v.ID, v.ETag, v.ModTime, v.Seq = q.get("id"), q.get("etag"), time.Unix(0, int64(number("time"))).UTC(), number("seq")
	v.Stamps = object.Stamps{Tags: number("tags"), Retention: number("retention"), Hold: number("hold")}
	v.Destination = q.get("destination")
	if via := q.get("via"); via != "" {
		v.Via = strings.Split(via, ".")
	}
	if err != nil || v.ID == "" || v.Seq == 0 {
		return ReplicaVersion{}, fail("InvalidArgument", "The description of the replicated version is missing or malformed.").
			with("ArgumentName", "x-amz-replication-version")
	}
	return v, nil
}
