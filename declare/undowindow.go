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
// shorter window. Declaring the window in force cancels a pending change.
func (r *run) undoWindow(c configure, x *Bucket, is *bucket.Bucket) {
	if x.UndoWindow == nil {
		return
	}
	days := *x.UndoWindow
	has := is.Config.UndoWindow()
	var change string
	switch {
	case days > int(has.Days):
		change = fmt.Sprintf("set undo-window %d", days)
	case days == int(has.Days) && has.IsChanging():
		change = "cancel the pending change of the undo window"
	case days == int(has.Days), has.IsChanging() && days == int(has.NextDays):
		return
	case days == 0:
		change = "disable the undo window after it has passed"
	default:
		change = fmt.Sprintf("set undo-window %d after the current window has passed", days)
	}
	r.do(x.Line, c.thing, change, func() error {
		if r.SetUndoWindow == nil {
			return errs.E("declare", errs.Unsupported, "this store does not support undo windows")
		}
		return r.SetUndoWindow(r.ctx, x.Name, bucket.UndoRequest{Days: uint32(days)})
	})
}
