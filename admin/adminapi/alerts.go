package adminapi

import "time"

// AlertStatus is the response of GET alerts.
type AlertStatus struct {
	Deployment string        `json:"deployment"` // the name in the messages
	Targets    []AlertTarget `json:"targets"`    // empty if the node has no alert settings
}

// AlertTarget is a receiver of alerts or heartbeats. Its URL is never returned.
type AlertTarget struct {
	Name string `json:"name"` // gives its position in the settings, such as "target 2 (slack)"
	// Kind is email, ntfy, gotify, slack, discord, telegram, webhook or heartbeat.
	Kind          string     `json:"kind"`
	LastDelivered *time.Time `json:"last_delivered,omitempty"` // of an alert or a heartbeat
	LastTested    *time.Time `json:"last_tested,omitempty"`    // when a test last reached it
	Error         string     `json:"error,omitempty"`          // set if no node could complete the last attempt
}

// AlertTestResults is the response of POST alerts/test.
type AlertTestResults struct {
	Targets []AlertTestResult `json:"targets"`
}

// AlertTestResult is the result of testing one target.
type AlertTestResult struct {
	Name string `json:"name"`
	Kind string `json:"kind"`
	// Result is delivered, relayed (only another node could deliver it), failed, or skipped (a
	// heartbeat, while a problem stops it).
	Result string `json:"result"`
	Error  string `json:"error,omitempty"` // why the responding node could not deliver it
}

// These are the values of AlertTestResult.Result.
const (
	AlertDelivered = "delivered"
	AlertRelayed   = "relayed"
	AlertFailed    = "failed"
	AlertSkipped   = "skipped"
)

// FindingHistory is the response of GET findings/history.
type FindingHistory struct {
	Findings []FindingRecord `json:"findings"`
}

// FindingRecord describes a finding that has lasted long enough for an alert.
type FindingRecord struct {
	Code     string     `json:"code"`
	Severity string     `json:"severity"`
	Summary  string     `json:"summary"` // the latest one
	Drives   []uint16   `json:"drives,omitempty"`
	Nodes    []string   `json:"nodes,omitempty"`
	Event    string     `json:"event,omitempty"` // set if the finding records a past change
	Appeared time.Time  `json:"appeared"`
	Cleared  *time.Time `json:"cleared,omitempty"` // omitted while the finding lasts
	New      bool       `json:"new,omitempty"`     // in an alert: true if it is new, or has become an error
	// AbsentSince is set if the finding has ended, but not long enough ago to count as cleared.
	AbsentSince *time.Time `json:"absent_since,omitempty"`
	// Locations names the finding's drives, nodes or remotes in words, such as "drive 3 at /mnt/d3".
	Locations []string `json:"locations,omitempty"`
	// FollowsFrom is the code of the finding of which this one is merely a consequence, if any.
	FollowsFrom string `json:"follows_from,omitempty"`
}

// AlertMessage is the body of the request that a webhook receives for an alert.
type AlertMessage struct {
	Deployment     string          `json:"deployment"`
	Kind           string          `json:"kind"`
	Time           time.Time       `json:"time"`
	NeedsAttention bool            `json:"needs_attention"` // true if Findings has an error or a warning
	Title          string          `json:"title"`
	Text           string          `json:"text"`
	Findings       []FindingRecord `json:"findings"`             // the whole current list
	Resolved       []FindingRecord `json:"resolved,omitempty"`   // since the previous message
	HealthURL      string          `json:"health_url,omitempty"` // the console's Health page, if --console-url is set
}

// These are the values of AlertMessage.Kind.
const (
	AlertChanged  = "changed"
	AlertCleared  = "cleared"
	AlertReminder = "reminder"
	AlertTest     = "test"
)
