package adminapi

import "time"

// BucketView is the response of GET views. It describes the read-only view of a bucket at an earlier time.
type BucketView struct {
	Bucket string    `json:"bucket"`
	At     time.Time `json:"at"` // the requested time, without fractions of a second
	// Name is the bucket name under which S3 clients read the view. It is absent if there is no such view.
	Name string `json:"name,omitempty"`
	// Reason explains why there is no such view.
	Reason string `json:"reason,omitempty"`
	Strict bool   `json:"strict"` // whether the bucket has a strict undo window, which views require
	// Earliest and Latest are the bounds of the times that have a view now. They are absent if no time has one.
	Earliest *time.Time `json:"earliest,omitempty"`
	Latest   *time.Time `json:"latest,omitempty"`
}
