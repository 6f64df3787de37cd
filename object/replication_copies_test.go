package object

import (
	"encoding/hex"
	"slices"
	"testing"

	"github.com/ostraka/ostraka/internal/fields"
	"github.com/ostraka/ostraka/metadata/record"
)

func TestCopyStatesAreStoredInAnOptionalField(t *testing.T) {
	const stored = "c23e0d0a03722f621003180420052806"
	want := []CopyState{{Destination: "r/b", Own: CopyID{Hash: 3, Size: 4}, Conflict: CopyID{Hash: 5, Size: 6}}}
	encoded := (&ReplicationState{copies: want}).encode()
	if got := hex.EncodeToString(encoded); got != stored {
		t.Errorf("got %s, want %s", got, stored)
	}
	if s, err := parseReplication(encoded); err != nil || !slices.Equal(s.copies, want) {
		t.Errorf("got %+v, %v; want %+v", s.copies, err, want)
	}
	if f := record.Read(encoded); !f.Next() || f.Num < fields.Optional {
		t.Errorf("the field has the number %d, which release 0.8.0 rejects", f.Num)
	}
	if got := NewCopyID("", 0).Hash; got != 0xcbf29ce484222325 {
		t.Errorf("the stored hash has changed to %x", got)
	}
}
