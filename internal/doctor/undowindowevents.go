package doctor

import (
	"fmt"
	"strings"
	"time"

	"github.com/dustin/go-humanize/english"
)

// These are the codes of the findings that record events which concern undo windows.
const (
	UndoWindowChanged = "UNDO_WINDOW_CHANGED"
	NodeJoined        = "NODE_JOINED"
	DriveRetirement   = "DRIVE_RETIREMENT"
)

// UndoWindowEvent is a request that weakens or lengthens an undo window, the admission of a storage
// node while a window exists, or the retirement of a drive while a window is strict.
type UndoWindowEvent struct {
	ID   string
	Time time.Time

	Bucket         string
	Days, NextDays int  // NextDays is 0 if the change disables the window.
	EndsStrict     bool // The change leaves strict mode.
	Pending        bool // The change waits until the window has passed.

	Node, Address string // the ID of the node that has joined, and the address that it connected from

	Drive  uint16 // the drive that is retired
	Method string // how it is retired, such as "drain"

	Omitted int // If it is not 0, the event stands for this many events whose details were not stored.
}

// Finding returns the finding that shows the event.
func (e UndoWindowEvent) Finding() Finding {
	at := e.Time.UTC().Format(time.RFC3339)
	x := Finding{Code: UndoWindowChanged, Severity: Info, Event: e.ID}
	steps := []Step{
		manual(Review, "Treat the credentials as stolen: find the request in the audit log, and replace its access key."),
		admin("undo-window", "list").saying("Check the windows, and correct them."),
	}
	switch {
	case e.Omitted > 0:
		x.Summary = "Undo windows were changed, or nodes have joined, too often to record the details."
		x.Details = []string{fmt.Sprintf("%s in one hour, the last at %s", english.Plural(e.Omitted, "further event", ""), at)}
	case e.Node != "":
		x.Code = NodeJoined
		x.Summary = "A storage node has joined the cluster while a bucket has an undo window."
		x.Details = []string{fmt.Sprintf("node %s joined from %s at %s", e.Node, e.Address, at)}
		steps = []Step{
			manual(Review, "Treat the cluster secret as stolen: remove the node, and rotate the secret, the authority and the gossip key."),
			admin("node", "list").saying("Check that you know every other node."),
		}
	case e.Drive != 0:
		x.Code = DriveRetirement
		x.Summary = fmt.Sprintf("A %s of drive %d was requested while a bucket has a strict undo window.", e.Method, e.Drive)
		x.Details = []string{"requested at " + at + "; it retires the drive permanently"}
		steps = []Step{
			manual(Review, "Unless the server has replaced a failed drive automatically, treat the credentials as stolen: "+
				"find the request in the audit log, and replace its access key. Keep the disk."),
			admin("drive", "list").saying("Check the remaining drives."),
		}
	default:
		x.Summary = "A request has changed an undo window: " + e.effect() + "."
		x.Details = []string{fmt.Sprintf("bucket %s, at %s", e.Bucket, at)}
	}
	x.Branches = []Branch{
		branch(steps...).when(IfChangeUnexpected, "you did not request the change"),
		wait("No action is needed. The finding clears after a day."),
	}
	return x
}

// effect describes a change of a window.
func (e UndoWindowEvent) effect() string {
	var effects []string
	switch {
	case e.NextDays == 0:
		effects = append(effects, "is disabled")
	case e.NextDays < e.Days:
		effects = append(effects, fmt.Sprintf("is shortened from %d days to %d", e.Days, e.NextDays))
	case e.NextDays > e.Days:
		effects = append(effects, fmt.Sprintf("is lengthened from %s to %d", windowLength(e.Days), e.NextDays))
	}
	if e.EndsStrict && e.NextDays != 0 {
		effects = append(effects, "leaves strict mode")
	}
	effect := "it " + strings.Join(effects, " and ")
	if e.Pending {
		effect += " after a wait of " + windowLength(e.Days)
	}
	return effect
}

// windowLength formats days without a thousands separator, like the other numbers in an event.
func windowLength(days int) string {
	return fmt.Sprintf("%d %s", days, english.PluralWord(days, "day", ""))
}
