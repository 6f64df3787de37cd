package undowindow

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/cluster/docstore"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/doctor"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/internal/tick"
)

// An event is stored before the change that it describes, so no change is unrecorded. Only expireEvents
// removes events. They refer to buckets by name, and outlive them.

const (
	eventLifetime = 24 * time.Hour
	expireEvery   = 10 * time.Minute
	// maxEvents limits the events with details. Further ones are counted, in one event for each hour.
	maxEvents = 100
)

// event is a request that weakens or lengthens a window, the admission of a storage node, or the
// retirement of a drive.
type event struct {
	Time time.Time `json:"time"`

	Bucket     string `json:"bucket,omitempty"`
	Days       uint32 `json:"days,omitempty"`
	NextDays   uint32 `json:"next_days,omitempty"`
	EndsStrict bool   `json:"ends_strict,omitempty"`
	Pending    bool   `json:"pending,omitempty"`

	Node    string `json:"node,omitempty"` // the ID of the node that has joined
	Address string `json:"address,omitempty"`

	Omitted int `json:"omitted,omitempty"` // the number of events that this one stands for

	// If Retirement is set, all other fields are zero.
	Retirement retirement `json:"retirement,omitzero"`
}

// retirement is a request that takes a drive out of service permanently.
type retirement struct {
	Time   time.Time `json:"time"`
	Drive  uint16    `json:"drive"`
	Method string    `json:"method"` // See controlplane.RetirementHook.
}

var events = &docstore.Collection[event]{Name: "undo-window-events", Noun: "undo window event", Restore: docstore.Local}

func (e *event) occurredAt() time.Time {
	if e.Retirement.Drive != 0 {
		return e.Retirement.Time
	}
	return e.Time
}

func (e *event) isExpired(now time.Time) bool { return now.Sub(e.occurredAt()) >= eventLifetime }

// changeEvents returns the events for a change of a window, without their times. A request can both
// lengthen a window and start to leave strict mode.
func changeEvents(name string, was, next bucket.UndoWindow) (list []event) {
	if !was.IsEnabled() {
		return nil
	}
	if endsStrict := was.Strict && !next.Strict; endsStrict || next.Days != was.Days {
		list = append(list, event{Bucket: name, Days: was.Days, NextDays: next.Days, EndsStrict: endsStrict})
	}
	isRepeated := was.IsChanging() && was.NextDays == next.NextDays && was.EndsStrict == next.EndsStrict
	if next.IsChanging() && !isRepeated {
		list = append(list, event{Bucket: name, Days: next.Days, NextDays: next.NextDays, EndsStrict: next.EndsStrict, Pending: true})
	}
	return list
}

func recordChange(ctx context.Context, store docstore.Store, name string, was, next bucket.UndoWindow) error {
	for _, e := range changeEvents(name, was, next) {
		if err := record(ctx, store, rand.Text(), e); err != nil {
			return err
		}
	}
	return nil
}

// RecordJoin records that a storage node is about to be admitted, if a bucket has an undo window.
func RecordJoin(ctx context.Context, control *cluster.Control, node disk.ID, address string) error {
	hasWindow := func(b bucket.Bucket) bool { return b.Config.UndoWindow().IsEnabled() }
	if !slices.ContainsFunc(control.State().Buckets(), hasWindow) {
		return nil
	}
	return record(ctx, docstore.On(control), "node-"+node.String(), event{Node: node.String(), Address: address})
}

// BeforeRetirement records that a drive is about to be retired, if a window is strict. It implements
// controlplane.RetirementHook. The number of drives bounds these events, so maxEvents does not hide them.
func (g Guard) BeforeRetirement(ctx context.Context, drive uint16, method string) error {
	if !g.isStrict() {
		return nil
	}
	key := fmt.Sprintf("drive-%d-%s", drive, strings.ReplaceAll(method, " ", "-"))
	r := retirement{Time: time.Now().UTC().Truncate(time.Second), Drive: drive, Method: method}
	return errs.Wrap("undowindow.BeforeRetirement", events.Set(ctx, docstore.On(g.Control), key, &event{Retirement: r}))
}

// record stores an event, unless an event with that key exists.
func record(ctx context.Context, store docstore.Store, key string, e event) error {
	e.Time = time.Now().UTC().Truncate(time.Second)
	stored := 0
	for range store.Snapshot().Documents(events.Name) {
		stored++
	}
	if stored >= maxEvents {
		key = "omitted-" + e.Time.Format("2006-01-02T15")
		e = event{Time: e.Time, Omitted: 1}
	}

	err := events.Update(ctx, store, key, func(current *event) (*event, error) {
		switch {
		case current == nil:
			return &e, nil
		case e.Omitted == 0:
			return nil, nil
		}
		return &event{Time: e.Time, Omitted: current.Omitted + 1}, nil
	})
	return errs.Wrap("undowindow.record", err)
}

// eventFindings returns a finding for each event of the last day, oldest first.
func eventFindings(state docstore.Reader, now time.Time) (list []admin.Finding) {
	var recent []doctor.UndoWindowEvent
	for d := range state.Documents(events.Name) {
		e, err := events.Decode(d.Key, d.Value)
		if err != nil || e.isExpired(now) {
			continue
		}
		recent = append(recent, doctor.UndoWindowEvent{
			ID:         d.Key,
			Time:       e.occurredAt(),
			Bucket:     e.Bucket,
			Days:       int(e.Days),
			NextDays:   int(e.NextDays),
			EndsStrict: e.EndsStrict,
			Pending:    e.Pending,
			Node:       e.Node,
			Address:    e.Address,
			Drive:      e.Retirement.Drive,
			Method:     e.Retirement.Method,
			Omitted:    e.Omitted,
		})
	}
	slices.SortStableFunc(recent, func(a, b doctor.UndoWindowEvent) int { return a.Time.Compare(b.Time) })
	for _, e := range recent {
		list = append(list, e.Finding())
	}
	return list
}

// expireEvents removes the expired events while this node is the leader, until ctx is done.
func (g Guard) expireEvents(ctx context.Context) {
	for retry.Sleep(ctx, tick.Next(expireEvery)) {
		if !g.Control.Leads() {
			continue
		}
		if err := removeExpired(ctx, docstore.On(g.Control), time.Now()); err != nil && ctx.Err() == nil {
			g.log.Debug("failed to remove expired undo window events; will retry", "err", err)
		}
	}
}

func removeExpired(ctx context.Context, store docstore.Store, now time.Time) error {
	for d := range store.Snapshot().Documents(events.Name) {
		if e, err := events.Decode(d.Key, d.Value); err == nil && !e.isExpired(now) {
			continue
		}
		if err := store.DeleteDocument(ctx, d.Collection, d.Key, d.Revision); err != nil {
			return err
		}
	}
	return nil
}
