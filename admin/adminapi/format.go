package adminapi

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
)

// Explain formats an error for display in a terminal: the public messages of the error chain,
// followed by the root cause. If several errors are joined, only the first is formatted.
func Explain(err error) string {
	var texts []string
	for err != nil {
		if at, ok := err.(*disk.StatusError); ok {
			// The text already includes the path and the remedy.
			texts = append(texts, at.Error())
			break
		}
		e, ok := err.(*errs.Error)
		if ok && e.Msg != "" {
			texts = append(texts, e.Msg)
		}
		next := errors.Unwrap(err)
		if many, ok := err.(interface{ Unwrap() []error }); ok && len(many.Unwrap()) > 0 {
			next = many.Unwrap()[0]
		}
		if next == nil && !ok { // the root cause, such as an operating system error
			texts = append(texts, err.Error())
		} else if next == nil && e.Msg == "" {
			texts = append(texts, e.Error())
		}
		err = next
	}
	var text string
	for _, next := range texts {
		switch {
		case text == "":
			text = next
		case !strings.HasSuffix(text, ": "+next) && text != next: // A message may already end with its cause.
			text += ": " + next
		}
	}
	return text
}

// Numbered formats drive numbers, as in "drive 1" or "drives 1, 2".
func Numbered(nums []uint16) string {
	if len(nums) == 0 {
		return "none"
	}
	var list []string
	for _, n := range slices.Sorted(slices.Values(nums)) {
		list = append(list, fmt.Sprint(n))
	}
	if len(list) == 1 {
		return "drive " + list[0]
	}
	return "drives " + strings.Join(list, ", ")
}

// AreGiven formats drive numbers as the start of a sentence, as in "drive 1 is" or "drives 1, 2
// are".
func AreGiven(drives []uint16) string {
	if len(drives) == 1 {
		return Numbered(drives) + " is"
	}
	return Numbered(drives) + " are"
}
