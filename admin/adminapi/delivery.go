package adminapi

// The kinds of a FailingTarget.
const (
	TargetReplication  = "replication"
	TargetNotification = "notification"
)

// Delivery reports the failures of replication and event notifications in the whole cluster. They do
// not affect readiness.
type Delivery struct {
	FailingDestinations int `json:"failing_destinations"` // counted once for each source bucket
	FailingTargets      int `json:"failing_targets"`      // notification targets
	// Failing lists the first 100 of each kind, if the caller may read the status of that kind.
	Failing []FailingTarget `json:"failing,omitempty"`
	// Unknown lists the online nodes that did not report their failures.
	Unknown []string `json:"unknown_nodes,omitempty"`

	// Only the doctor uses the remaining fields.
	OfTenants map[string]int `json:"-"` // counts the failures of tenants, by kind
	Remotes   []string       `json:"-"` // the remotes of the operator's failing destinations
}

// FailingTarget is a replication destination or a notification target to which delivery fails.
type FailingTarget struct {
	Kind   string `json:"kind"`
	Bucket string `json:"bucket,omitempty"` // the source bucket of a replication destination
	Name   string `json:"name"`             // REMOTE/BUCKET or ACCOUNT/TARGET
	Error  string `json:"error,omitempty"`  // omitted by gateways
	Tenant bool   `json:"tenant,omitempty"` // true if an account other than the operator's owns the bucket or target
}
