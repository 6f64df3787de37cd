package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
)

// jobName returns the display name of a job.
func jobName(j *adminapi.Job) string {
	if j.Kind != "rebuild" {
		return j.Kind
	}
	return fmt.Sprintf("rebuild of drive %d", j.Drive)
}

// fraction returns a job's progress from 0 to 1, and whether it is known. An unfinished job never
// reaches 1, because its total is an estimate.
func fraction(j *adminapi.Job) (float64, bool) {
	switch {
	case j.State == "done":
		return 1, true
	case j.Total <= 0:
		return 0, false
	}
	return min(max(float64(j.Done)/float64(j.Total), 0), 0.999), true
}

// DescribeJob returns a one-line summary of a job.
func DescribeJob(j *adminapi.Job) string {
	parts := []string{jobName(j) + ": " + j.State}
	if j.Phase != "" && j.State != "done" {
		parts = append(parts, j.Phase)
	}
	return strings.Join(append(parts, counts(j)...), ", ")
}

// counts returns a job's formatted statistics.
func counts(j *adminapi.Job) (parts []string) {
	records := humanize.Comma(j.Done) + " records"
	if part, ok := fraction(j); ok && j.State != "done" {
		parts = append(parts, fmt.Sprintf("%.1f%%", 100*part))
		records = humanize.Comma(j.Done) + " of " + humanize.Comma(j.Total) + " records"
	}
	parts = append(parts, records, BytesOf(j.Bytes))
	if j.State == "running" && j.BytesPerSecond > 0 {
		parts = append(parts, BytesOf(int64(j.BytesPerSecond))+"/s")
	}
	if j.Moves > 0 {
		parts = append(parts, fmt.Sprintf("%s of %s moves", humanize.Comma(int64(j.MovesDone)), humanize.Comma(int64(j.Moves))))
	}
	if j.Transferred > 0 {
		parts = append(parts, humanize.Comma(j.Transferred)+" repairs transferred")
	}
	if j.Swaps > 0 {
		parts = append(parts, fmt.Sprintf("requests were paused for at most %.2f s at a time", j.LongestPause))
	}
	switch {
	case j.Bad > 0 && j.Kind == "recode":
		parts = append(parts, humanize.Comma(j.Bad)+" versions could not be re-encoded yet")
	case j.Bad > 0:
		parts = append(parts, fmt.Sprintf("%s findings, %s repaired", humanize.Comma(j.Bad), humanize.Comma(j.Repaired)))
	}
	if j.Lost > 0 {
		parts = append(parts, humanize.Comma(j.Lost)+" lost")
	}
	switch {
	case j.State == "done" && j.Begun != nil && j.Ended != nil:
		parts = append(parts, "took "+Duration(j.Ended.Sub(*j.Begun)))
	case j.State != "done" && j.Remaining != nil:
		parts = append(parts, "about "+Duration(time.Duration(*j.Remaining*float64(time.Second)))+" left")
	}
	return parts
}

const (
	minBar, maxBar = 8, 24
	minWidth       = 20 // Narrower terminals are treated as this wide.
)

// progressLine formats a job as a progress bar with statistics, in at most width columns. The bar
// shrinks to leave room for the statistics.
func progressLine(j *adminapi.Job, width int) string {
	part, known := fraction(j)
	state := j.State
	if j.Phase != "" && state == "running" {
		state = j.Phase
	}
	figures := []string{state}
	if known {
		figures = append(figures, fmt.Sprintf("%.1f%%", 100*part), humanize.Comma(j.Done)+"/"+humanize.Comma(max(j.Total, j.Done))+" records")
	} else {
		figures = append(figures, humanize.Comma(j.Done)+" records")
	}
	if j.Transferred > 0 {
		figures = append(figures, humanize.Comma(j.Transferred)+" repairs transferred")
	}
	figures = append(figures, BytesOf(j.Bytes))
	if j.State == "running" && j.BytesPerSecond > 0 {
		figures = append(figures, BytesOf(int64(j.BytesPerSecond))+"/s")
	}
	if j.Remaining != nil {
		figures = append(figures, Duration(time.Duration(*j.Remaining*float64(time.Second)).Round(time.Second))+" left")
	}
	return Bar(jobName(j), part, strings.Join(figures, "  "), width)
}

// Bar draws a progress bar that is filled to part, from 0 to 1, between name and rest.
func Bar(name string, part float64, rest string, width int) string {
	width = max(width, minWidth)
	size := min(max(width-len(name)-len(rest)-len(" [] "), minBar), maxBar)
	full := int(min(max(part, 0), 1) * float64(size))
	line := name + " [" + strings.Repeat("#", full) + strings.Repeat(".", size-full) + "] " + rest
	return line[:min(len(line), width)] // No character has more columns than bytes.
}

// The intervals and timeouts of a follower.
const (
	pollInterval     = time.Second
	progressInterval = 10 * time.Second // Interval between progress lines outside a terminal.
	retryTimeout     = 2 * time.Minute
	// Settled is how long to wait after a replacement before reporting drives as out of date.
	Settled = 30 * time.Second
)

// Follower shows the progress of background work until it finishes. On a terminal it rewrites one
// line, and elsewhere it prints a line periodically. With --json it prints one JSON line per poll.
type Follower struct {
	Process  Process
	Endpoint *Endpoint
	AsJSON   bool
	Node     string // The node whose work is followed. If empty, it is the node that responds.
	// CatchUp makes a wait for healing also wait for drives that have returned to service.
	CatchUp bool

	Every        time.Duration // Polling interval.
	RetryTimeout time.Duration
	Settle       time.Duration // How long a transient state may last after the work has ended.
	Width        int           // Terminal width, or 0 outside a terminal.

	said   string    // Subject of the last printed line.
	spoken time.Time // When that line was printed.
	open   bool      // The current terminal line has no newline yet.
}

// NodeQuery returns the query that selects a node. It is empty if node is.
func NodeQuery(node string) url.Values {
	if node == "" {
		return nil
	}
	return url.Values{"node": {node}}
}

// NewFollower returns a Follower with the default intervals and the width of p's terminal.
func NewFollower(p Process, e *Endpoint, asJSON bool) *Follower {
	f := &Follower{Process: p, Endpoint: e, AsJSON: asJSON, Every: pollInterval, RetryTimeout: retryTimeout, Settle: Settled}
	if p.PollInterval > 0 {
		f.Every, f.Settle = p.PollInterval, Settled/pollInterval*p.PollInterval
	}
	if p.Terminal != nil {
		if w, ok := p.Terminal(); ok && !asJSON {
			f.Width = max(w-1, minWidth)
		}
	}
	return f
}

// Follow calls poll until it reports done, and then ends the progress line. If the server is
// unavailable, for example during a restart, Follow retries for up to f.RetryTimeout. If ctx ends first, the
// error has the message interrupted.
func (f *Follower) Follow(ctx context.Context, interrupted string, poll func(ctx context.Context) (done bool, err error)) error {
	defer f.End()
	var failingSince time.Time
	for {
		switch done, err := poll(ctx); {
		case ctx.Err() != nil:
			return errs.E("admin", errs.Canceled, interrupted)
		case err != nil:
			failingSince = cmp.Or(failingSince, time.Now())
			if errs.KindOf(err) != errs.Unavailable || time.Since(failingSince) >= f.RetryTimeout {
				return err
			}
			f.Line("waiting for the server: "+adminapi.Explain(err), "unavailable")
		case done:
			return nil
		default:
			failingSince = time.Time{}
		}
		retry.Sleep(ctx, f.Every)
	}
}

// Job shows one job and the number of other jobs.
func (f *Follower) Job(j *adminapi.Job, more int) {
	text := DescribeJob(j)
	if f.Width > 0 {
		text = progressLine(j, f.Width)
	}
	if more > 0 {
		text += fmt.Sprintf("  (+%d)", more)
	}
	subject := jobName(j) + j.State + j.Phase
	if j.State == "waiting" {
		subject += j.LastError
		f.explainWait(subject, j.LastError)
	}
	f.Line(text, subject)
}

// Progress shows work that is not a healing job. part is its progress from 0 to 1, and problem is why
// it cannot finish, if it cannot.
func (f *Follower) Progress(name string, part float64, figures, problem string) {
	figures = fmt.Sprintf("%.1f%%, %s", 100*min(part, 0.999), figures)
	f.explainWait(name+problem, problem)
	if f.Width > 0 {
		f.Line(Bar(name, part, figures, f.Width), name+problem)
	} else {
		f.Line(name+": "+figures, name+problem)
	}
}

// explainWait prints a problem once for each subject. It gets its own line, which is never truncated.
func (f *Follower) explainWait(subject, problem string) {
	if problem != "" && f.said != subject && !f.AsJSON {
		f.End()
		fmt.Fprintln(f.Process.Stdout, "waiting:", OneLine(problem))
	}
}

// Line shows a progress line, except with --json. Outside a terminal, it prints the line only if
// subject has changed or progressInterval has passed.
func (f *Follower) Line(text, subject string) {
	if f.AsJSON {
		return
	}
	if f.Width > 0 {
		if len(text) > f.Width {
			text = text[:f.Width]
		}
		RewriteLine(f.Process.Stdout, text)
		f.open, f.said = true, subject
		return
	}
	if subject == f.said && time.Since(f.spoken) < progressInterval {
		return
	}
	f.said, f.spoken = subject, time.Now()
	fmt.Fprintln(f.Process.Stdout, text)
}

// JSON prints a response on one line.
func (f *Follower) JSON(raw []byte) {
	var b strings.Builder
	var v any
	if json.Unmarshal(raw, &v) == nil && json.NewEncoder(&b).Encode(v) == nil {
		fmt.Fprint(f.Process.Stdout, b.String())
	}
}

// End terminates the progress line on a terminal.
func (f *Follower) End() {
	if f.open {
		fmt.Fprintln(f.Process.Stdout)
		f.open = false
	}
}

// PrintJSONLine prints v as one line of JSON.
func PrintJSONLine(f *Follower, v any) {
	if raw, err := json.Marshal(v); err == nil {
		f.JSON(raw)
	}
}
