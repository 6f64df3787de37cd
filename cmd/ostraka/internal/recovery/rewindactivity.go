package recovery

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
)

// activity prints how many versions were replaced or deleted in each hour. If since is empty, the
// server chooses the period.
func (r rewinder) activity(ctx context.Context, since string) error {
	query := url.Values{"bucket": {r.Bucket}, "prefix": {r.Prefix}}
	if since != "" {
		start, err := cli.ParsePastTime(since, time.Now())
		if err != nil {
			return err
		}
		query.Set("since", start.UTC().Format(time.RFC3339Nano))
	}
	total := adminapi.RewindActivity{Hours: []adminapi.ActivityHour{}}
	for more := true; more; {
		var page adminapi.RewindActivity
		if _, err := r.Endpoint.Send(ctx, cli.Request{Method: http.MethodGet, Path: "rewinds/activity", Query: query}, &page); err != nil {
			return err
		}
		for _, h := range page.Hours {
			total.Add(h)
		}
		query.Set("after", page.Next)
		more = page.Next != ""
	}
	if r.AsJSON {
		return json.NewEncoder(r.Process.Stdout).Encode(total)
	}
	return printActivity(r.Process.Stdout, total.Hours, time.Local)
}

// activityBarWidth is the length of the bar of the hour with the most changes.
const activityBarWidth = 20

// printActivity prints a row for each hour. It prints the time of the first change in a form that
// --to accepts, rounded down to the millisecond.
func printActivity(w io.Writer, hours []adminapi.ActivityHour, zone *time.Location) error {
	if len(hours) == 0 {
		_, err := fmt.Fprintln(w, "No existing version was replaced or deleted in this period. To look further back, use --since.")
		return err
	}
	most := int64(1)
	for _, h := range hours {
		most = max(most, h.Replaced+h.Deleted)
	}
	rows := cli.Table(w)
	fmt.Fprintln(rows, "HOUR\tFIRST CHANGE\tREPLACED\tDELETED\t")
	for _, h := range hours {
		bar := strings.Repeat("#", int((h.Replaced+h.Deleted)*activityBarWidth/most))
		fmt.Fprintf(rows, "%s\t%s\t%s\t%s\t%s\n", h.Hour.In(zone).Format("2006-01-02 15:04"),
			h.First.In(zone).Format("2006-01-02T15:04:05.000Z07:00"), humanize.Comma(h.Replaced), humanize.Comma(h.Deleted), bar)
	}
	if err := rows.Flush(); err != nil {
		return err
	}
	_, err := fmt.Fprintln(w, "To undo the changes of an hour and all later ones, pass the time of its first change to --to.")
	return err
}
