package lifecycle_test

import (
	"context"
	"testing"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/upkeep"
	"github.com/ostraka/ostraka/upkeep/upkeeptest"
)

// paging is a drive that calls a hook before it returns a page of versions.
type paging struct {
	node.Drive
	before func() error
}

func (p paging) Versions(ctx context.Context, m *metadata.VersionsRequest) (*metadata.VersionsReply, error) {
	if err := p.before(); err != nil {
		return nil, err
	}
	return p.Drive.Versions(ctx, m)
}

// runWithHooks runs the rule three days after now. It calls beforePage before a walk reads the versions
// of a key, and beforeAction before each action.
func runWithHooks(t *testing.T, w *upkeeptest.World, text string, beforePage func() error, beforeAction func(string)) {
	t.Helper()
	w.Heal()
	rule(t, w, text)
	c := w.Healer.Config
	local := c.Local
	c.Local = func() (list []node.Drive) {
		for _, d := range local() {
			list = append(list, paging{d, beforePage})
		}
		return list
	}
	c.Lifecycle = meddling{w.Store.Store, beforeAction}
	w.Healer = upkeep.New(c)
	age(t, w)
	w.Pass(3 * day)
	age(t, w)
}

func TestBusyKeyMakesProgress(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		action                        string
		written, expired, transitions int64
	}{
		// The last of these versions becomes noncurrent only during the run.
		"expiration": {`"NoncurrentVersionExpiration":{"NoncurrentDays":1,"NewerNoncurrentVersions":1}`, 111, 110, 0},
		"transition": {`"NoncurrentVersionTransitions":[{"NoncurrentDays":1,"StorageClass":"GLACIER_IR"}]`, 13, 0, 12},
	} {
		t.Run(name, func(t *testing.T) {
			w := upkeeptest.New(t, object.Enabled)
			for range c.written {
				w.Put("k", 10)
			}
			runWithHooks(t, w, `{"ID":"r","Status":"Enabled","Filter":{"ObjectSizeGreaterThan":2},`+c.action+`}`,
				func() error { w.Put("k", 10); return nil }, func(string) { w.Put("k", 10) })
			if d := w.Healer.Parts.Aging.Total(); d.Versions != c.expired || d.Transitions != c.transitions || d.Failed != 0 {
				t.Errorf("got %+v, want %d expired versions and %d transitions", d, c.expired, c.transitions)
			}
		})
	}
}

func TestKeyThatCannotBeEvaluatedIsReported(t *testing.T) {
	t.Parallel()
	w := upkeeptest.New(t, object.Enabled)
	w.Put("k", 10)
	w.Put("k", 10)
	runWithHooks(t, w, `{"ID":"r","Status":"Enabled","Filter":{},"NoncurrentVersionExpiration":{"NoncurrentDays":1}}`,
		func() error { return errs.E("test", errs.Drive, "the drive cannot read the versions") }, func(string) {})
	if d := w.Healer.Parts.Aging.Status(t.Context()).Done; d.Failed != 1 || d.Versions != 0 {
		t.Errorf("got %+v, want one failed key", d)
	}
}
