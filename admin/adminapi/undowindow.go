package adminapi

import "time"

// UndoWindowList is the response of GET undo-windows, POST undo-windows/set and POST
// undo-windows/cancel.
type UndoWindowList struct {
	Windows []UndoWindow `json:"windows"` // sorted by bucket name
	// Advice lists the next steps for the operator, if the request has enabled the first strict window,
	// or has set the window of a bucket that is being imported.
	Advice []string `json:"advice,omitempty"`
}

// UndoWindow keeps the versions of a bucket from being removed while they are current, and for a
// number of days after they have become noncurrent.
type UndoWindow struct {
	Bucket  string            `json:"bucket"`
	Days    int               `json:"days"` // the window in force
	Pending *UndoWindowChange `json:"pending,omitempty"`
	// Starting is true until the leader has started the window, such as after a restore. Until then,
	// it releases no version.
	Starting bool `json:"starting,omitempty"`
	// Strict is true if the window also keeps delete markers, and requires proof of access to a server
	// for operations that can destroy data. It stays true until a pending change has taken effect.
	Strict bool `json:"strict"`
	// CompleteFrom is the earliest time for which the bucket's history is complete and still protected.
	// It is absent if the window is not strict, or if its history has not started yet.
	CompleteFrom *time.Time `json:"complete_from,omitempty"`
}

// UndoWindowChange is a pending change that shortens or disables an undo window, or leaves strict mode.
type UndoWindowChange struct {
	Days   int  `json:"days"`   // 0 disables the window
	Strict bool `json:"strict"` // the mode after the change
	// At is when the change takes effect. Downtime postpones it.
	At time.Time `json:"at"`
}

// UndoWindowRequest is the body of POST undo-windows/set.
type UndoWindowRequest struct {
	Bucket string `json:"bucket"`
	Days   *int   `json:"days"` // from 1 to 3650; 0 disables the window
	// Strict enters or leaves strict mode. Leaving it waits like a shorter window. If it is absent, a new
	// window is strict, and an existing one keeps its mode.
	Strict *bool `json:"strict,omitempty"`
	// Immediately applies a weaker window without the wait. It requires proof of access to a server, and
	// ends no retention or legal hold.
	Immediately bool `json:"immediately,omitempty"`
	// DryRun changes nothing, and checks that the window could be set once the bucket has Object Lock.
	DryRun bool `json:"dry_run,omitempty"`
}

// CancelUndoWindowChangeRequest is the body of POST undo-windows/cancel.
type CancelUndoWindowChangeRequest struct {
	Bucket string `json:"bucket"`
}
