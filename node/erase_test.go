package node_test

import (
	"errors"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ostraka/ostraka/disk"
)

func TestDriveIsErasedOnlyIfConfirmedAndWithoutLostWrites(t *testing.T) {
	for _, c := range []struct {
		name       string
		rolledBack bool
		obstacle   error
		wantErased bool
	}{
		{name: "confirmed", wantErased: true},
		{name: "not confirmed", obstacle: errors.New("a loss is held")},
		{name: "lost writes", rolledBack: true},
	} {
		mem := vfs.NewMem()
		s := spare(t, mem, plain, nil)
		d := s.Open()[0]
		if c.rolledBack {
			if err := d.SetJob(bg, "rolled-back", []byte("detected")); err != nil {
				t.Fatal(err)
			}
		}
		if err := s.Retire(bg, d.Num()); err != nil {
			t.Fatal(err)
		}
		list := s.Unerased()
		if len(list) != 1 {
			t.Fatalf("%s: the unerased drives are %v, want one", c.name, list)
		}

		err := s.EraseSecrets(bg, list[0], func(string) bool { return false }, func(*disk.Identity) error { return c.obstacle })
		database, _ := mem.List(mem.PathJoin(d.Path(), "meta"))
		if (err == nil) != c.wantErased || (len(database) == 0) != c.wantErased || (len(s.Unerased()) == 0) != c.wantErased {
			t.Errorf("%s: got the error %v and the database files %q", c.name, err, database)
		}
	}
}
