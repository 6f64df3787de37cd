package bucket

import (
	"cmp"
	"slices"
	"strings"
)

// A notification rule whose target has a MinIO ARN, arn:minio:sqs:REGION:NAME:TYPE, follows MinIO's
// conventions: it may use MinIO's event names and wildcards, and it may overlap with other rules.

const (
	minioARNPrefix = "arn:minio:sqs:"
	// maxMinIOARN keeps an event that matches MaxNotificationRules rules small enough for a record.
	maxMinIOARN = 160
)

// MinIOEvents lists the event types that a rule with a MinIO ARN may specify in addition to
// NotificationEvents.
var MinIOEvents = append([]string{
	"s3:ObjectCreated:PutTagging", "s3:ObjectCreated:DeleteTagging", "s3:ObjectCreated:PutRetention", "s3:ObjectCreated:PutLegalHold",
	"s3:ObjectRemoved:NoOP", "s3:ObjectTransition:*", "s3:ObjectTransition:Complete", "s3:Replication:OperationCompletedReplication",
}, unsentMinIOEvents...)

// unsentMinIOEvents lists the event types that are never sent to a target. A rule may list them
// together with others, because `mc event add` selects read events by default.
var unsentMinIOEvents = []string{
	"s3:ObjectRemoved:DeleteAllVersions", "s3:LifecycleDelMarkerExpiration:Delete",
	"s3:ObjectAccessed:*", "s3:ObjectAccessed:Get", "s3:ObjectAccessed:Head", "s3:ObjectAccessed:GetRetention",
	"s3:ObjectAccessed:GetLegalHold", "s3:ObjectAccessed:Attributes",
	"s3:ObjectTransition:Failed", "s3:BucketCreated:*", "s3:BucketRemoved:*",
	"s3:Scanner:ManyVersions", "s3:Scanner:LargeVersions", "s3:Scanner:BigPrefix",
}

// AreNeverSent reports whether events is not empty, and has only types that no target ever receives.
func AreNeverSent(events []string) bool {
	isSent := func(event string) bool { return !slices.Contains(unsentMinIOEvents, event) }
	return len(events) > 0 && !slices.ContainsFunc(events, isSent)
}

// LegalHoldEvent is the name of the event for a changed legal hold. AWS has no such event, so only
// rules with a MinIO ARN match it.
const LegalHoldEvent = "ObjectLegalHold:Put"

// The names of the events for the outcome of a replication. AWS has no event for a success, so only
// rules with a MinIO ARN match ReplicatedEvent.
const (
	ReplicationFailedEvent = "Replication:OperationFailedReplication"
	ReplicatedEvent        = "ObjectReplication:Completed"
)

var minioEventNames = map[string]string{
	ReplicatedEvent:                           "Replication:OperationCompletedReplication",
	"ObjectTagging:Put":                       "ObjectCreated:PutTagging",
	"ObjectTagging:Delete":                    "ObjectCreated:DeleteTagging",
	"ObjectRetention:Put":                     "ObjectCreated:PutRetention",
	LegalHoldEvent:                            "ObjectCreated:PutLegalHold",
	"LifecycleExpiration:Delete":              "ObjectRemoved:Delete",
	"LifecycleExpiration:DeleteMarkerCreated": "ObjectRemoved:DeleteMarkerCreated",
	"LifecycleTransition":                     "ObjectTransition:Complete",
}

// MinIOEventName returns MinIO's name for an event such as ObjectTagging:Put, including the prefix
// "s3:". An event that MinIO does not have keeps its AWS name.
func MinIOEventName(event string) string { return "s3:" + cmp.Or(minioEventNames[event], event) }

// IsMinIO reports whether the rule's target has a MinIO ARN.
func (r *NotificationRule) IsMinIO() bool { return strings.HasPrefix(r.Target, minioARNPrefix) }

// MatchesMinIOFilter reports whether a key has a prefix and a suffix, in which * matches any text,
// including slashes.
func MatchesMinIOFilter(key, prefix, suffix string) bool {
	if !strings.Contains(prefix, "*") && !strings.Contains(suffix, "*") {
		return strings.HasPrefix(key, prefix) && strings.HasSuffix(key, suffix)
	}
	literals := strings.Split(prefix+"*"+suffix, "*")
	last := len(literals) - 1
	rest, ok := strings.CutPrefix(key, literals[0])
	for i := 1; ok && i < last; i++ {
		_, rest, ok = strings.Cut(rest, literals[i])
	}
	return ok && strings.HasSuffix(rest, literals[last])
}

func parseMinIOTarget(arn string) (t Target, ok bool) {
	part := strings.Split(strings.TrimPrefix(arn, minioARNPrefix), ":")
	if len(arn) > maxMinIOARN || len(part) != 3 || part[1] == "" || part[2] == "" {
		return t, false
	}
	return Target{Service: "sqs", Region: part[0], Name: part[1], Type: part[2]}, true
}
