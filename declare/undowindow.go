package declare

import (
	"fmt"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
)

// undoWindow reads the length of an undo window in days, such as 30 or 30d. It returns zero for none.
func (r *reader) undoWindow(n *yaml.Node, what string) *int {
	text := r.text(n, what)
	if text == none {
		return new(0)
	}
	days, err := strconv.Atoi(strings.TrimSuffix(text, "d"))
	if err != nil || days < 1 || days > bucket.MaxUndoDays {
		r.reject(n, "%s must be a number of days from 1 to %d, or the word none", what, bucket.MaxUndoDays)
	}
	return &days
}

// checkUndoWindow rejects a mode that is declared without the window that it belongs to.
func (r *reader) checkUndoWindow(n *yaml.Node, what string, b *Bucket) {
	switch {
	case b.UndoWindowStrict == nil:
	case b.UndoWindow == nil, *b.UndoWindow == 0 && *b.UndoWindowStrict:
		r.reject(n, "%s: undo-window-strict requires undo-window with a number of days", what)
	}
}

func (w writer) undoWindow(days *int) {
	switch {
	case days == nil:
	case *days == 0:
		w.add("undo-window", word(none))
	default:
		w.add("undo-window", word(strconv.Itoa(*days)))
	}
}

// undoWindow applies the undo window of a bucket. Like any other request, it only schedules a
// weaker window. Declaring the window in force cancels a pending change.
func (r *run) undoWindow(c configure, x *Bucket, is *bucket.Bucket) {
	if x.UndoWindow == nil {
		return
	}
	q := bucket.UndoRequest{Days: uint32(*x.UndoWindow), Strict: x.UndoWindowStrict}
	has := is.Config.UndoWindow()
	next := has.Request(q, bucket.UndoTime{})
	if next == has {
		return
	}
	r.do(x.Line, c.thing, describeUndoChange(has, next), func() error {
		if r.SetUndoWindow == nil {
			return errs.E("declare", errs.Unsupported, "this store does not support undo windows")
		}
		return r.SetUndoWindow(r.ctx, x.Name, q)
	})
}

// describeUndoChange describes the change from one window to a different one.
func describeUndoChange(has, next bucket.UndoWindow) string {
	var steps []string
	if next.Days > has.Days {
		steps = append(steps, fmt.Sprintf("set undo-window %d", next.Days))
	}
	if next.Strict && !has.Strict {
		steps = append(steps, "make the undo window strict")
	}

	switch {
	case !next.IsChanging() && len(steps) == 0:
		return "cancel the pending change of the undo window"
	case !next.IsChanging():
	case next.NextDays == 0:
		steps = append(steps, "disable the undo window after it has passed")
	case next.NextDays == next.Days:
		steps = append(steps, "leave strict mode after the undo window has passed")
	case next.EndsStrict:
		steps = append(steps, fmt.Sprintf("set undo-window %d and leave strict mode after the current window has passed", next.NextDays))
	default:
		steps = append(steps, fmt.Sprintf("set undo-window %d after the current window has passed", next.NextDays))
	}
	return strings.Join(steps, ", and ")
}
