package doctor

import (
	"fmt"
	"slices"
	"time"
)

// These findings follow from comparing the reports of the processes.
const (
	ClockSkewed     = "CLOCK_SKEWED"
	NodeUnreachable = "NODE_UNREACHABLE"
	StatusUnknown   = "STATUS_UNKNOWN"
)

const (
	// MaxSkew is the difference between two clocks at which signed requests are rejected.
	MaxSkew = 15 * time.Minute
	// skewNotice is the difference at which the doctor warns.
	skewNotice = 5 * time.Minute
)

// checkClocks covers the processes whose clocks differ from the median. If there are two medians, it
// uses the one closer to the responding process, whose clock has agreed with the caller's.
//
// It runs after addReported, so that one wrong clock causes one finding.
func (d *diagnosis) checkClocks() {
	var offsets []time.Duration
	for _, r := range d.Reports {
		if !r.Silent {
			offsets = append(offsets, r.Ahead)
		}
	}
	if len(offsets) < 2 {
		return
	}
	slices.Sort(offsets)
	median := offsets[len(offsets)/2]
	if lower := offsets[(len(offsets)-1)/2]; lower.Abs() < median.Abs() {
		median = lower
	}
	for _, r := range d.Reports {
		ahead := r.Ahead - median
		if r.Silent || ahead.Abs() < skewNotice {
			continue
		}
		if ahead.Abs() >= MaxSkew { // The finding about this process says more than the disagreement.
			d.findings = slices.DeleteFunc(d.findings, isClockDisagreement)
		}
		if !slices.ContainsFunc(r.Findings, isRejectedClock) {
			x := SkewedClock("node "+r.Node, "the other nodes", ahead)
			x.Nodes = []string{r.Node}
			d.findings = append(d.findings, x)
		}
	}
}

// SkewedClock returns the finding that the clock of one machine is ahead of, or behind, that of another.
func SkewedClock(machine, other string, ahead time.Duration) Finding {
	direction := "ahead of"
	if ahead < 0 {
		direction = "behind"
	}
	x := Finding{Code: ClockSkewed, Severity: Warning, Branches: []Branch{
		branch(manual(Review, "Correct the wrong clock, and enable NTP on its machine. No restart is needed.")),
	}}
	x.Summary = fmt.Sprintf("The clock of %s is %v %s %s", machine, ahead.Abs().Round(time.Second), direction, other)
	if ahead.Abs() >= MaxSkew {
		x.Severity = Error
		x.Summary += ", so it rejects signed requests"
	}
	x.Summary += "."
	return x
}

// checkLinks covers the nodes that have sent a report, but that other processes cannot reach.
func (d *diagnosis) checkLinks() {
	for _, target := range d.Reports {
		var peers, details []string
		for _, r := range d.Reports {
			if why, ok := r.Unreachable[target.ID]; ok && r.Settled && target.Settled {
				peers = append(peers, r.Node)
				details = append(details, fmt.Sprintf("node %s: %s", r.Node, why))
			}
		}
		if len(peers) == 0 {
			continue
		}
		text := fmt.Sprintf("Check that the --advertise address of node %s is its current address, and restart the node if you change it. %s",
			target.Node, checkNetworkPath)
		d.add(Finding{Code: NodeUnreachable, Severity: Warning, Details: details, Nodes: []string{target.Node},
			Summary: fmt.Sprintf("Node %s is running, but %s cannot reach it.", target.Node, named("node", peers))},
			branch(manual(Review, text)))
	}
}

// isIsolated reports whether the responding node has found no other node since it started.
func (d *diagnosis) isIsolated() bool { return len(d.Reports) == 1 && d.Reports[0].Isolated }
