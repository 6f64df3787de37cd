package streams

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/live"
)

const (
	maxTopSeconds = 60
	maxTopLimit   = 100
	// maxNames is the number of users, clients or buckets that a process counts separately in one
	// period. It counts any further ones under otherName.
	maxNames  = 10000
	otherName = "(other)"
	// reportedNames is the number of entries per table that each process contributes.
	reportedNames = 1000
	// reportTimeout is how long to wait for a process's report after the period has ended.
	reportTimeout = 10 * time.Second
)

// topOptions are the parameters of GET top.
type topOptions struct {
	Seconds int    `json:"seconds"`
	Sort    string `json:"sort"`
	limit   int
}

// sortKeys maps each value of the sort parameter to the quantity that it ranks by.
var sortKeys = map[string]func(adminapi.TopEntry) float64{
	"requests": func(e adminapi.TopEntry) float64 { return float64(e.Requests) },
	"bytes":    func(e adminapi.TopEntry) float64 { return float64(e.Received + e.Sent) },
	"errors":   func(e adminapi.TopEntry) float64 { return float64(e.Errors) },
	"time":     func(e adminapi.TopEntry) float64 { return e.Seconds },
}

func parseTopOptions(q url.Values) (o topOptions, err error) {
	const op = "streams.Top"
	number := func(name, otherwise string, most int) (int, error) {
		n, err := strconv.Atoi(cmp.Or(q.Get(name), otherwise))
		if err != nil || n < 1 || n > most {
			return 0, errs.E(op, errs.Invalid, fmt.Sprintf("%s must be a whole number between 1 and %d", name, most))
		}
		return n, nil
	}
	if o.Sort = cmp.Or(q.Get("sort"), "requests"); sortKeys[o.Sort] == nil {
		return o, errs.E(op, errs.Invalid, "sort must be requests, bytes, errors or time")
	}
	if o.Seconds, err = number("seconds", "5", maxTopSeconds); err != nil {
		return o, err
	}
	o.limit, err = number("limit", "10", maxTopLimit)
	return o, err
}

// table sums entries by name.
type table map[string]adminapi.TopEntry

func (t table) add(name string, e adminapi.TopEntry) {
	if _, ok := t[name]; !ok && len(t) >= maxNames {
		name = otherName
	}
	t[name] = sum(name, t[name], e)
}

func sum(name string, a, b adminapi.TopEntry) adminapi.TopEntry {
	return adminapi.TopEntry{
		Name: name, Requests: a.Requests + b.Requests, Errors: a.Errors + b.Errors,
		Received: a.Received + b.Received, Sent: a.Sent + b.Sent, Seconds: a.Seconds + b.Seconds,
	}
}

// busiest returns at most limit entries, in descending order of the given sort key.
func (t table) busiest(sort string, limit int) []adminapi.TopEntry {
	key, list := sortKeys[sort], slices.AppendSeq([]adminapi.TopEntry{}, maps.Values(t))
	slices.SortFunc(list, func(a, b adminapi.TopEntry) int {
		return cmp.Or(cmp.Compare(key(b), key(a)), cmp.Compare(b.Requests, a.Requests), cmp.Compare(a.Name, b.Name))
	})
	return list[:min(len(list), limit)]
}

// tally accumulates requests, or the reports of several processes.
type tally struct {
	adminapi.Top
	users, keys, clients, buckets table
}

func newTally(seconds int) *tally {
	return &tally{
		Top:     adminapi.Top{Seconds: float64(seconds), Drives: []adminapi.TopDrive{}},
		users:   table{},
		keys:    table{},
		clients: table{},
		buckets: table{},
	}
}

func (t *tally) addRequest(r *adminapi.TraceRequest) {
	e := adminapi.TopEntry{Requests: 1, Received: r.Received, Sent: r.Sent, Seconds: r.Seconds}
	if failed(r) {
		e.Errors = 1
	}
	t.Total = sum("", t.Total, e)
	t.users.add(r.Caller(), e)
	if r.KeyRejected {
		t.keys.add(r.Caller(), e)
	} else if r.AccessKey != "" {
		t.keys.add(r.AccessKey, e)
	}
	t.clients.add(r.Client, e)
	if r.Bucket != "" {
		t.buckets.add(r.Bucket, e)
	}
}

func (t *tally) addReport(process string, report *adminapi.Top) {
	t.Total, t.Dropped, t.Processes = sum("", t.Total, report.Total), t.Dropped+report.Dropped, t.Processes+1
	for _, e := range report.Users {
		t.users.add(e.Name, e)
	}
	for _, e := range report.AccessKeys {
		t.keys.add(e.Name, e)
	}
	for _, e := range report.Clients {
		t.clients.add(e.Name, e)
	}
	for _, e := range report.Buckets {
		t.buckets.add(e.Name, e)
	}
	for _, d := range report.Drives {
		d.Process = process
		t.Drives = append(t.Drives, d)
	}
}

// result returns the totals with at most limit entries in each list.
func (t *tally) result(sort string, limit int) *adminapi.Top {
	top := t.Top
	top.Users, top.Clients, top.Buckets = t.users.busiest(sort, limit), t.clients.busiest(sort, limit), t.buckets.busiest(sort, limit)
	top.AccessKeys = t.keys.busiest(sort, limit)
	slices.SortFunc(top.Drives, compareDrives)
	top.Drives = top.Drives[:min(len(top.Drives), limit)]
	return &top
}

// runTop counts the requests and drive operations of this process for one period, and sends one
// report.
func (s *Service) runTop(ctx context.Context, filter json.RawMessage, out *live.Writer) error {
	var o topOptions
	if err := json.Unmarshal(filter, &o); err != nil || sortKeys[o.Sort] == nil {
		return errs.E("streams.Top", errs.Invalid, "invalid options")
	}
	queue := s.requests.Subscribe("", nil)
	defer queue.Close()
	t, drives := newTally(o.Seconds), sampleDrives(s.drives())
	if err := out.Ready(); err != nil {
		return err
	}
	period, cancel := context.WithTimeout(ctx, time.Duration(o.Seconds)*time.Second)
	defer cancel()
	for period.Err() == nil {
		select {
		case r := <-queue.Entries():
			t.addRequest(r)
		case <-period.Done():
		}
	}
	if ctx.Err() != nil {
		return nil
	}
	queue.Close()
	for range len(queue.Entries()) {
		t.addRequest(<-queue.Entries())
	}
	t.Dropped = queue.TakeDropped()
	for _, d := range drives {
		t.Drives = append(t.Drives, d.since())
	}
	if err := out.Send(t.result(o.Sort, reportedNames)); err != nil {
		return err
	}
	<-ctx.Done() // If the source returned, the subscriber would reconnect.
	return nil
}

// top handles GET top.
func (s *Service) top(r *http.Request, id *auth.Identity) (*adminapi.Top, error) {
	o, err := parseTopOptions(r.URL.Query())
	if err != nil {
		return nil, err
	}
	stream, err := s.openAdmin(r, id, topAction, topSource, o)
	if err != nil {
		return nil, err
	}
	defer stream.Close()
	t, pending := newTally(o.Seconds), map[string]bool{}
	for _, m := range stream.Initial {
		pending[m.Process] = true
	}
	timeout := time.NewTimer(time.Duration(o.Seconds)*time.Second + reportTimeout)
	defer timeout.Stop()
	for len(pending) > 0 {
		select {
		case m := <-stream.Messages():
			if m.Ready || !pending[m.Process] {
				continue
			}
			delete(pending, m.Process)
			var report adminapi.Top
			if json.Unmarshal(m.Entry, &report) != nil {
				t.Unreachable = append(t.Unreachable, m.Process+": "+cmp.Or(m.Unreachable, "the report is malformed"))
				continue
			}
			t.addReport(m.Process, &report)
		case <-timeout.C:
			for name := range pending {
				t.Unreachable = append(t.Unreachable, name+": the process did not respond")
			}
			clear(pending)
		case <-stream.Done():
			return nil, stream.Err()
		}
	}
	slices.Sort(t.Unreachable)
	return t.result(o.Sort, o.limit), nil
}
