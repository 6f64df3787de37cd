package main

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/dustin/go-humanize"
)

// spread is a median with the lowest and highest value. It is zero if nothing was measured.
type spread struct{ median, low, high float64 }

func spreadOf(values []float64) spread {
	n := len(values)
	if n == 0 {
		return spread{}
	}
	slices.Sort(values)
	return spread{(values[(n-1)/2] + values[n/2]) / 2, values[0], values[n-1]}
}

func rate(p phase) float64 { return p.PerSecond }
func cpu(p phase) float64  { return p.CPU / 1e3 } // in ms
func p50(p phase) float64  { return p.P50 / 1e3 } // in ms
func p99(p phase) float64  { return p.P99 / 1e3 } // in ms

func successes(p phase) int { return p.Ops }
func failures(p phase) int  { return p.Errors }

// total adds up a count over all rounds of one server.
func (r *row) total(server string, count func(phase) int) (sum int) {
	for _, p := range r.Rounds[server] {
		sum += count(p)
	}
	return sum
}

func fraction(part, whole int) string {
	return humanize.Comma(int64(part)) + " of " + humanize.Comma(int64(whole))
}

// measured returns those of the servers for which r has results.
func (r *row) measured(servers []string) []string {
	return slices.DeleteFunc(slices.Clone(servers), func(name string) bool { return len(r.Rounds[name]) == 0 })
}

// figure returns a figure of one server.
func (r *row) figure(server string, figure func(phase) float64) spread {
	var values []float64
	for _, p := range r.Rounds[server] {
		values = append(values, figure(p))
	}
	return spreadOf(values)
}

// ratio divides a server's figure by that of a peer, round by round.
func (r *row) ratio(server, peer string, figure func(phase) float64) spread {
	return divide(r.Rounds[server], r.Rounds[peer], figure)
}

func divide(dividends, divisors []phase, figure func(phase) float64) spread {
	var values []float64
	for i, p := range divisors[:min(len(divisors), len(dividends))] {
		if divisor := figure(p); divisor > 0 {
			values = append(values, figure(dividends[i])/divisor)
		}
	}
	return spreadOf(values)
}

// versus returns two cells: Ostraka's rate and CPU time, divided by those of a peer.
func (r *row) versus(peer string) []string {
	rates := r.ratio(ostraka, peer, rate)
	cpus := r.ratio(ostraka, peer, cpu)
	return []string{rates.cell(rates.median < 1), cpus.cell(cpus.median > 1)}
}

// under returns the row for the same operation under the condition c, or an empty row.
func (r *row) under(c condition, rows []*row) *row {
	for _, other := range rows {
		if other.Op == r.Op && other.Size == r.Size && other.Condition == c {
			return other
		}
	}
	return &row{}
}

func (r *row) name() string {
	if r.Label != "" {
		return r.Label
	}
	size := withSpaceBeforeUnit(r.Size)
	switch r.Op {
	case "COPY":
		return "CopyObject " + size
	case "GET once":
		return "GET " + size + ", cold"
	case "GET repeated":
		return "GET " + size + ", repeated"
	case "CLI UPLOAD":
		return "Multipart " + size
	case "HEAD", "DELETE":
		return r.Op
	case "LIST":
		return "LIST, 1,000 keys"
	case "DELETE 1000":
		return "DeleteObjects, 1,000 keys"
	}
	return r.Op + " " + size
}

// rounded formats v with two significant digits.
func rounded(v float64) string {
	if v <= 0 {
		return "0"
	}
	digits := 1 - int(math.Floor(math.Log10(v)))
	if digits >= 0 {
		return fmt.Sprintf("%.*f", digits, v)
	}
	unit := math.Pow(10, float64(-digits))
	return humanize.Comma(int64(math.Round(v/unit) * unit))
}

// cell formats s. The median is bold if worse is set.
func (s spread) cell(worse bool) string {
	if s.median == 0 {
		return "–"
	}
	median := rounded(s.median)
	if worse {
		median = "**" + median + "**"
	}
	return fmt.Sprintf("%s (%s–%s)", median, rounded(s.low), rounded(s.high))
}

// markdown returns a table whose first columns are labels, or "" if there are no lines.
func markdown(labels int, head []string, lines [][]string) string {
	if len(lines) == 0 {
		return ""
	}
	var b strings.Builder
	fmt.Fprintf(&b, "| %s |\n|%s%s\n", strings.Join(head, " | "), strings.Repeat(" --- |", labels), strings.Repeat(" ---: |", len(head)-labels))
	for _, cells := range lines {
		fmt.Fprintf(&b, "| %s |\n", strings.Join(cells, " | "))
	}
	return b.String()
}

// table returns the results table of docs/reference/performance.md.
func table(rows []*row, peers []string) string {
	head := []string{"Nodes", "Operation", "Requests/s", "p50 ms", "p99 ms", "CPU ms", "Disk KiB"}
	for _, peer := range peers {
		head = append(head, "Rate ÷ "+peer, "CPU ÷ "+peer)
	}
	var lines [][]string
	for _, r := range rows {
		cells := []string{fmt.Sprint(r.Nodes), r.name(), r.figure(ostraka, rate).cell(false)}
		for _, figure := range []func(phase) float64{p50, p99, cpu} {
			cells = append(cells, rounded(r.figure(ostraka, figure).median))
		}
		cells = append(cells, diskReadCell(r, ostraka))
		for _, peer := range peers {
			cells = append(cells, r.versus(peer)...)
		}
		lines = append(lines, cells)
	}
	return markdown(2, head, lines) + congestionNote(rows)
}

// diskReadCell returns the median of the KiB that a server has read from disk per request.
func diskReadCell(r *row, server string) string {
	if len(r.Rounds[server]) == 0 {
		return "–"
	}
	return rounded(math.Round(r.figure(server, func(p phase) float64 { return p.DiskRead / 1024 }).median))
}

// congestionNote returns a paragraph that names the congestion control of the rows, if it is known.
func congestionNote(rows []*row) string {
	if len(rows) == 0 || rows[0].Congestion == "" {
		return ""
	}
	return fmt.Sprintf("\nTCP used the congestion control `%s`.\n", rows[0].Congestion)
}

// latencyTable compares latencies with MinIO's, and those with a slow node with those without one.
func latencyTable(rows []*row) string {
	var lines [][]string
	for _, r := range rows {
		healthy := &row{}
		if r.Condition.SlowNode {
			healthy = r.under(condition{RoundTrip: r.Condition.RoundTrip}, rows)
		}
		median := r.ratio(ostraka, minioName, p50)
		tail := r.ratio(ostraka, minioName, p99)
		own := divide(r.Rounds[ostraka], healthy.Rounds[ostraka], p99)
		theirs := divide(r.Rounds[minioName], healthy.Rounds[minioName], p99)
		lines = append(lines, []string{r.Condition.String(), r.name(), r.figure(ostraka, p50).cell(false), r.figure(ostraka, p99).cell(false),
			median.cell(median.median > 1), tail.cell(tail.median > 1), own.cell(own.median > 2), theirs.cell(false)})
	}
	return markdown(2, []string{"Round trip", "Operation", "p50 ms", "p99 ms", "p50 ÷ MinIO", "p99 ÷ MinIO", "p99 ÷ healthy", "MinIO's p99 ÷ healthy"}, lines)
}

// baselineTable compares two Ostraka binaries. The tables of the suites that are left out here have
// their own lines or columns for the baseline.
func baselineTable(measured report) string {
	var lines [][]string
	for _, name := range []string{
		singleSuite, clusterSuite, httpsSuite, largeSuite, oneDriveSuite, largeTLSSuite, memorySuite,
		oneDriveTLSSuite, oneDriveMemorySuite, limitedSuite, latencySuite, hardDisksSuite,
	} {
		for _, r := range measured[name] {
			if len(r.Rounds[baselineName]) == 0 {
				continue
			}
			setup := name
			if r.Condition != (condition{}) {
				setup += fmt.Sprintf(" (%v)", r.Condition)
			}
			tail := r.ratio(ostraka, baselineName, p99)
			lines = append(lines, slices.Concat([]string{setup, r.name()}, r.versus(baselineName), []string{tail.cell(tail.median > 1)}))
		}
	}
	return markdown(2, []string{"Suite", "Operation", "Rate ÷ baseline", "CPU ÷ baseline", "p99 ÷ baseline"}, lines)
}

// rateChart returns an SVG chart of Ostraka's request rate relative to each peer, on a logarithmic
// scale from 1/8 to 64.
func rateChart(rows []*row, peers []string) string {
	const left, top, doubling, bar, lowest, highest = 260, 70, 70, 10, -3, 6
	colors := []string{"#0072b2", "#e69f00", "#009e73", "#cc79a7"}
	x := func(ratio float64) float64 {
		return left + doubling*(min(max(math.Log2(ratio), lowest), highest)-lowest)
	}
	step := bar*len(peers) + 12
	width := x(math.Inf(1)) + 30
	bottom := top + step*len(rows)
	var b strings.Builder
	fmt.Fprintf(&b, `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 %.0f %d" font-family="sans-serif" font-size="13">`+"\n", width, bottom+30)
	fmt.Fprintf(&b, `<rect width="100%%" height="100%%" fill="#fff"/>`+"\n")
	fmt.Fprintf(&b, `<text x="16" y="26" font-size="16">Ostraka's request rate divided by each server's (median and range; higher is better)</text>`+"\n")
	for i, peer := range peers {
		fmt.Fprintf(&b, `<rect x="%d" y="42" width="12" height="12" fill="%s"/><text x="%d" y="53">%s</text>`+"\n",
			left+120*i, colors[i%len(colors)], left+120*i+18, peer)
	}
	for power := lowest; power <= highest; power++ {
		at := math.Pow(2, float64(power))
		fmt.Fprintf(&b, `<path d="M%.0f %dV%d" stroke="#ddd"/><text x="%.0f" y="%d" text-anchor="middle">%g×</text>`+"\n",
			x(at), top-6, bottom, x(at), bottom+18, at)
	}
	for i, r := range rows {
		label := r.name()
		if r.Nodes > 1 {
			label += fmt.Sprintf(", %d nodes", r.Nodes)
		}
		fmt.Fprintf(&b, `<text x="%d" y="%d" text-anchor="end">%s</text>`+"\n", left-12, top+step*i+step/2-2, label)
		for j, peer := range peers {
			if s, y := r.ratio(ostraka, peer, rate), top+step*i+bar*j; s.median > 0 {
				fmt.Fprintf(&b, `<path d="M%.0f %dH%.0f" stroke="%s" stroke-width="%d"/><path d="M%.0f %dH%.0f" stroke="#000"/>`+"\n",
					x(1), y+bar/2, x(s.median), colors[j%len(colors)], bar-1, x(s.low), y+bar/2, x(s.high))
			}
		}
	}
	fmt.Fprintf(&b, `<path d="M%.0f %dV%d" stroke="#000"/>`+"\n</svg>\n", x(1), top-6, bottom)
	return b.String()
}
