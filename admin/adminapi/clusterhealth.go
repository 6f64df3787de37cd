package adminapi

import (
	"fmt"

	"github.com/dustin/go-humanize/english"
)

// ClusterHealth is the response of ClusterWritePath and ClusterReadPath.
type ClusterHealth struct {
	Status string `json:"status"` // "ok", "no quorum" or "not safe to stop"
	Reason string `json:"reason,omitempty"`
}

// CatchUp is the progress of a node whose online drives are missing writes.
type CatchUp struct {
	Node   string   `json:"node,omitempty"` // omitted in a standalone server
	Drives []uint16 `json:"drives"`
	// Remaining is the number of records that the drives are known to be missing. It can be 0 while
	// the drives are still being compared with the others.
	Remaining int `json:"remaining_records"`
}

// String returns a summary for operators.
func (c CatchUp) String() string {
	who := Numbered(c.Drives)
	if c.Node != "" {
		who = fmt.Sprintf("node %s (%s)", c.Node, who)
	}
	if c.Remaining == 0 {
		return who + ": checking for missed writes"
	}
	return fmt.Sprintf("%s: %s left", who, english.Plural(c.Remaining, "record", ""))
}
