package vfsx

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

// deafFS fails directory listings while err is set.
type deafFS struct {
	vfs.FS
	err error
}

func (d *deafFS) List(dir string) ([]string, error) {
	if d.err != nil {
		return nil, d.err
	}
	return d.FS.List(dir)
}

// reports collects the faults that a guard reports.
type reports []string

func (r *reports) on(op, path string, write bool, _ error) {
	*r = append(*r, fmt.Sprintf("%s %s %v", op, path, write))
}

func TestListFailureIsHiddenAfterALogIsCreated(t *testing.T) {
	under := &deafFS{FS: vfs.NewMem(), err: errors.New("input/output error")}
	var r reports
	g := NewGuard(under, r.on)
	if _, err := g.List(""); !errors.Is(err, under.err) || g.Tripped() != nil || !slices.Equal(r, reports{"list  false"}) {
		t.Fatalf("before: %v, tripped %v, reports %q; want an error that is reported as one of reading", err, g.Tripped(), r)
	}
	f, err := g.Create("000001.log", vfs.WriteCategoryUnspecified)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	r = nil
	if names, err := g.List(""); err != nil || len(names) > 0 || !errors.Is(g.Tripped(), under.err) || !slices.Equal(r, reports{"list  true"}) {
		t.Errorf("after: %q, %v, tripped %v, reports %q; want nothing listed, the guard tripped, and that reported", names, err, g.Tripped(), r)
	}
}

func TestSlowWriteIsReportedWhileItRuns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hung := make(chan struct{})
		g := NewGuard(errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
			if op.Kind == errorfs.OpFileSync {
				<-hung
			}
			return nil
		})), nil)
		slow := make(chan string, 10)
		g.ReportSlow(5*time.Second, func(path string, took time.Duration) { slow <- fmt.Sprint(path, " ", took) })
		go func() {
			if err := WriteFile(g, "000001.log", []byte("record")); err != nil {
				t.Error(err)
			}
		}()
		began := time.Now()
		for _, after := range []time.Duration{5 * time.Second, 10 * time.Second} {
			if got, want := <-slow, fmt.Sprint("000001.log ", after); got != want || time.Since(began) != after {
				t.Errorf("%q was reported after %v, want %q", got, time.Since(began), want)
			}
		}
		close(hung)
		time.Sleep(time.Minute)
		if len(slow) > 0 {
			t.Errorf("got %d reports of slow operations, want none for fast or finished ones", len(slow))
		}
	})
}

func TestLostLogIsReported(t *testing.T) {
	for _, c := range []struct {
		name string
		old  string
		gone bool // the error looks like a missing drive
	}{{"alone", "d/000001.log", false}, {"with its directory", "e/000001.log", true}} {
		t.Run(c.name, func(t *testing.T) {
			fs := vfs.NewMem()
			if err := fs.MkdirAll("d", 0o700); err != nil {
				t.Fatal(err)
			}
			var r reports
			g := NewGuard(fs, r.on)
			f, err := g.ReuseForWrite(c.old, "d/000002.log", vfs.WriteCategoryUnspecified)
			if err != nil {
				t.Fatalf("the operation must succeed silently, got %v", err)
			}
			defer f.Close()
			if g.Tripped() == nil || !slices.Equal(r, reports{"reuse " + c.old + " true"}) {
				t.Errorf("tripped %v, reports %q", g.Tripped(), r)
			}
			if got := IsNotExist(g.Tripped()); got != c.gone {
				t.Errorf("%v: IsNotExist = %v, want %v", g.Tripped(), got, c.gone)
			}
		})
	}
}
