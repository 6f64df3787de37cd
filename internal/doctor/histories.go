package doctor

import (
	"fmt"
	"strconv"
)

// These codes concern the aftermath of a recovery of the control plane.
const (
	HistoriesDiverged = "HISTORIES_DIVERGED"
	BucketForgotten   = "BUCKET_FORGOTTEN"
)

// IfOtherSide is a value of Branch.If: the other side of HISTORIES_DIVERGED has the configuration to keep.
const IfOtherSide = "other_side"

// Divergence describes nodes whose configuration has diverged from that of the reporting process.
type Divergence struct {
	Others        []string // names of the nodes on the other side
	Stopped       bool     // The reporting process has stopped serving requests.
	OthersStopped bool
}

// Finding returns the finding of the reporting process.
func (v Divergence) Finding() Finding {
	others := named("node", v.Others)
	x := Finding{
		Code:     HistoriesDiverged,
		Severity: Error,
		Nodes:    v.Others,
		Details:  []string{"a recovery of the control plane has left out nodes that have changes of their own; both sides keep their state"},
	}
	const loss = "The changes of buckets, users and keys that only that node's side has made are lost."
	rejoinHere := irreversible(admin("recover", "--rejoin").saying("Send this to the node that you have queried. " + loss))
	rejoinThere := irreversible(manual(Review,
		fmt.Sprintf("Send `ostraka admin recover --rejoin` to node %s, with --endpoint. %s", v.Others[0], loss)))

	switch {
	case !v.Stopped:
		x.Summary = "The configuration of " + others + " has diverged. That side has stopped, and its drives are not used."
		x.Branches = []Branch{rejoinThere}
	case !v.OthersStopped:
		x.Summary = "This side of the cluster has stopped, because its configuration has diverged from that of " + others +
			". That side has a write quorum, and continues."
		x.Branches = []Branch{rejoinHere}
	default:
		x.Summary = "The cluster has stopped, because the configuration of " + others + " has diverged, and neither side alone " +
			"has a write quorum."
		startNodes := branch(manual(Review, "Start the offline nodes, which can give one side a write quorum."))
		x.Branches = []Branch{
			startNodes.when(IfCanReturn, "a node is offline, and can return"),
			rejoinHere.when(IfOtherSide, "you want to keep the configuration of "+others),
			rejoinThere,
		}
	}
	return x
}

// ForgottenBucket returns the finding for a bucket that is missing from the control plane since a
// recovery, although a drive has records of it.
func ForgottenBucket(id uint64) Finding {
	number := strconv.FormatUint(id, 10)
	return Finding{
		Code:     BucketForgotten,
		Severity: Info,
		Event:    "bucket-" + number,
		Summary:  "A recovery of the control plane has forgotten a bucket. Its objects stay on the drives, but are not served.",
		Details:  []string{"the bucket has the ID " + number},
		Branches: []Branch{branch(manual(Review,
			"If you need the objects, stop the servers, copy them out with `ostraka salvage`, and upload them to a new bucket."))},
	}
}
