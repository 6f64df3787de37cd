package fields

import (
	"bytes"
	"testing"

	"github.com/ostraka/ostraka/internal/errs"
)

func TestShortFieldsAreReadAsAllOthers(t *testing.T) {
	f := &Format{Op: "test", Malformed: errs.Invalid}
	for head := range 1 << 16 {
		for _, more := range []string{"", "nine more"} {
			b := append([]byte{byte(head >> 8), byte(head)}, more...)
			got, want := Read(f, b), Read(f, b)
			if got.Next() != want.next() || got.Num != want.Num || got.typ != want.typ || got.value != want.value ||
				!bytes.Equal(got.raw, want.raw) || !bytes.Equal(got.rest, want.rest) || !bytes.Equal(got.field, want.field) {
				t.Fatalf("%x: got %+v, want %+v", b, got, want)
			}
		}
	}
}
