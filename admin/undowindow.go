package admin

import "time"

// UndoWindowList is the response of GET undo-windows, POST undo-windows/set and POST
// undo-windows/cancel.
type UndoWindowList struct {
	Windows []UndoWindow `json:"windows"` // sorted by bucket name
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
}

// UndoWindowChange is a pending change that shortens or disables an undo window.
type UndoWindowChange struct {
	Days int `json:"days"` // 0 disables the window
	// At is when the change takes effect, by the Object Lock clock. Downtime postpones it.
	At time.Time `json:"at"`
}

// UndoWindowRequest is the body of POST undo-windows/set.
type UndoWindowRequest struct {
	Bucket string `json:"bucket"`
	Days   *int   `json:"days"` // from 1 to 3650; 0 disables the window
}

// CancelUndoWindowChangeRequest is the body of POST undo-windows/cancel.
type CancelUndoWindowChangeRequest struct {
	Bucket string `json:"bucket"`
}
