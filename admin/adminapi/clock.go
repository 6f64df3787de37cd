package adminapi

import "time"

// Clock is the response of GET clock, POST clock/set-back and POST clock/admit-replicas.
type Clock struct {
	Time time.Time `json:"time"` // by the system clock of the responding server
	// Problem explains why that clock is known to be wrong, or why the nodes agree on no time.
	Problem string `json:"problem,omitempty"`
	// LockTime is the time of the Object Lock clock. It is omitted if no retention has ever been set.
	LockTime *time.Time `json:"lock_time,omitempty"`
	// LockTimeAhead is how far the lock time is ahead of the nodes' clocks, in whole seconds. It is 0
	// if the lock time is not ahead.
	LockTimeAhead int64 `json:"lock_time_ahead_seconds"`
	// LifecycleDelay is how far lifecycle rules are behind the system clock after an unconfirmed jump,
	// in whole seconds. It is 0 if they follow the system clock.
	LifecycleDelay int64 `json:"lifecycle_delay_seconds"`
	// RetainedUntil is a date after which no version is retained. It can be a day later than
	// necessary.
	RetainedUntil *time.Time  `json:"retained_until,omitempty"`
	Admissions    []Admission `json:"admissions"`
}

// Admission allows other sites to replicate versions that are dated in the future into one bucket.
type Admission struct {
	Bucket  string    `json:"bucket"`
	UpTo    time.Time `json:"up_to"` // the latest date that is admitted
	Expires time.Time `json:"expires"`
}

// ConfirmJumpRequest is the body of POST clock/confirm-jump.
type ConfirmJumpRequest struct {
	// Time is the current time. It must be within an hour of the server's clock.
	Time time.Time `json:"time"`
}

// SetBackRequest is the body of POST clock/set-back.
type SetBackRequest struct {
	// Seconds confirms the effect. Set it to lock_time_ahead_seconds from GET clock.
	Seconds int64 `json:"seconds"`
}

// AdmitReplicasRequest is the body of POST clock/admit-replicas.
type AdmitReplicasRequest struct {
	Bucket string    `json:"bucket"`
	UpTo   time.Time `json:"up_to,omitzero"` // the latest date to admit
	// Seconds is how long the admission lasts, up to seven days. 0 ends the bucket's admission.
	Seconds int64 `json:"seconds"`
}
