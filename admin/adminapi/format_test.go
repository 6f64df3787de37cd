package adminapi

import (
	"errors"
	"io"
	"os"
	"testing"

	"github.com/ostraka/ostraka/internal/errs"
)

func TestAnErrorIsExplainedWithItsCause(t *testing.T) {
	for _, c := range []struct {
		name string
		err  error
		want string
	}{
		{"text and cause", &errs.Error{Op: "o", Msg: "cannot listen", Err: os.ErrPermission}, "cannot listen: permission denied"},
		{"a text that ends with its cause", &errs.Error{Op: "o", Msg: "cannot read: EOF", Err: io.EOF}, "cannot read: EOF"},
		{"a text that is wrapped", errs.Wrap("o", errs.E("i", errs.Invalid, "bad drive")), "bad drive"},
		{"the first of several", errors.Join(errs.E("i", errs.Invalid, "bad drive"), errors.New("other")), "bad drive"},
		{"no text at all", errs.E("disk.Open", errs.Drive, ""), "disk.Open: drive fault"},
		{"a stranger", io.ErrUnexpectedEOF, "unexpected EOF"},
	} {
		if got := Explain(c.err); got != c.want {
			t.Errorf("%s: %q, want %q", c.name, got, c.want)
		}
	}
}
