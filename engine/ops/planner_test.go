package ops

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/cluster/trust"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/engine/controlplane"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
)

// keeper is an in-memory peer.TrustStore.
type keeper struct {
	b        []byte
	revision uint64
}

func (k *keeper) Trust() (*trust.State, uint64, error) {
	t, err := trust.Decode(k.b)
	return t, k.revision, err
}
func (k *keeper) Refresh(context.Context) error { return nil }
func (k *keeper) PutTrust(_ context.Context, t *trust.State, revision uint64) error {
	if revision != k.revision {
		return errs.E("test", errs.Stale, "changed")
	}
	k.b, k.revision = t.AppendTo(nil), revision+1
	return nil
}

// A node must not be removed while its certificate stays valid.
func TestFullRevocationListFailsTheRemoval(t *testing.T) {
	now := time.Now()
	st, err := trust.New([16]byte{1}, trust.NewSecret(), now)
	if err != nil {
		t.Fatal(err)
	}
	k := &keeper{b: st.AppendTo(nil)}
	if err := revokeNode(t.Context(), disk.ID{9}, k); err != nil || k.revision != 1 {
		t.Fatalf("the first revocation returned %v, revision %d; want revision 1", err, k.revision)
	}
	if st, err = trust.Decode(k.b); err != nil {
		t.Fatal(err)
	}
	for i := 1; err == nil; i++ {
		if i > 1000 {
			t.Fatal("1,000 revocations did not reach the limit")
		}
		var next *trust.State
		if next, err = st.Revoke([16]byte{1, byte(i), byte(i >> 8)}, now); err == nil {
			st = next
		}
	}
	k.b = st.AppendTo(nil)
	if err := revokeNode(t.Context(), disk.ID{8}, k); !errs.Is(err, errs.Full) || k.revision != 1 {
		t.Errorf("a revocation beyond the limit returned %v, revision %d; want the kind Full and revision 1", err, k.revision)
	}
}

// A plan's number is derived from its effects. Applying a plan by number must therefore fail if the
// plan differs from the one that the operator reviewed.
func TestOnlyTheReviewedPlanIsApplied(t *testing.T) {
	shown := func() *placement.Plan {
		return &placement.Plan{Layout: 377, Moves: []placement.Move{{Partition: 1, From: 1, To: 2}, {Partition: 2, Position: 1, From: 1, To: 3}}, Leaving: []uint16{1}, Bytes: 9}
	}
	number := planNumber(shown())
	if layout, err := adminapi.LayoutOf(number); err != nil || layout != 377 {
		t.Fatalf("%q: got the layout %d, %v; want 377", number, layout, err)
	}
	for _, c := range []struct {
		name   string
		change func(*placement.Plan)
		number string
		begins bool
	}{
		{"the same", func(*placement.Plan) {}, number, true},
		{"the same, while more is written", func(p *placement.Plan) { p.Bytes++ }, number, true},
		{"another move", func(p *placement.Plan) { p.Moves[1].To = 4 }, number, false},
		{"another position", func(p *placement.Plan) { p.Moves[1].Position = 0 }, number, false},
		{"a move less", func(p *placement.Plan) { p.Moves = p.Moves[:1] }, number, false},
		{"another order", func(p *placement.Plan) { slices.Reverse(p.Moves) }, number, false},
		{"a profile", func(p *placement.Plan) { p.Profiles.Standard = erasure.Profile{Data: 4, Parity: 4} }, number, false},
		{"nobody leaves", func(p *placement.Plan) { p.Leaving = nil }, number, false},
		{"another layout", func(p *placement.Plan) { p.Layout++ }, number, false},
		{"another plan, identified only by its layout", func(p *placement.Plan) { p.Moves[1].To = 4 }, "", true},
		{"another layout, identified only by its number", func(p *placement.Plan) { p.Layout++ }, "", false},
	} {
		p := shown()
		c.change(p)
		err := checkPlanUnchanged(p, adminapi.ApplyRequest{Layout: 377, Number: c.number})
		if (err == nil) != c.begins || err != nil && !errs.Is(err, errs.Precondition) {
			t.Errorf("%s: %v", c.name, err)
		}
	}
}

// A drive directory that was emptied looks like a new disk. When an operator adds that path, the
// planner must find the offline drive that may have been there, so that it can warn about it.
func TestAddDriveFindsOfflineDrivesAtItsPath(t *testing.T) {
	own := []placement.Drive{{Num: 8}, {Num: 9}}
	eight := node.PathStatus{Path: "/d2", Num: 8, Known: true, Open: true}
	for _, c := range []struct {
		name    string
		paths   []node.PathStatus
		places  int // number of partitions of drive 9
		retired bool
		away    []uint16
	}{
		{"all serve, and one more comes", []node.PathStatus{eight, {Path: "/d1", Num: 9, Known: true, Open: true}, {Path: "/new"}}, 5, false, nil},
		{"it was emptied before the start", []node.PathStatus{eight, {Path: "/new"}}, 5, false, []uint16{9}},
		{"it was emptied while the node ran", []node.PathStatus{eight, {Path: "/new", Num: 9, Known: true}}, 5, false, []uint16{9}},
		{"it was at another path", []node.PathStatus{eight, {Path: "/d1", Num: 9, Known: true}, {Path: "/new"}}, 5, false, nil},
		{"it serves at this path", []node.PathStatus{eight, {Path: "/new", Num: 9, Known: true, Open: true}}, 5, false, nil},
		{"it has no places", []node.PathStatus{eight, {Path: "/new"}}, 0, false, nil},
		{"it was force-removed", []node.PathStatus{eight, {Path: "/new"}}, 5, true, nil},
	} {
		places := func(num uint16) int { return map[uint16]int{8: 7, 9: c.places}[num] }
		if away := offlineDrivesAt("/new", own, c.paths, places, func(num uint16) bool { return c.retired && num == 9 }); !slices.Equal(away, c.away) {
			t.Errorf("%s: the offline drives are %d, want %d", c.name, away, c.away)
		}
	}
}

func TestRevertOfAFinishedPlanIsNotLogged(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	ctx, c := t.Context(), testControl(t)
	var drives []placement.Drive
	for i := range 5 {
		drives = append(drives, placement.Drive{Num: uint16(i + 1), ID: [16]byte{byte(i + 1)}})
	}
	l, err := placement.NewLayout(drives[:4], erasure.Profile{Data: 2, Parity: 2}, 4)
	must(err)
	l, err = l.WithDrive(drives[4])
	must(err)
	must(c.Init(ctx, [16]byte{9}, l, cluster.Account{ID: "a"}, cluster.AccessKey{ID: "root", Secret: "secret", Account: "a", Root: true}))
	id, err := c.ApplyPlan(ctx, c.State().Layout().Number(), nil, []uint16{5}, placement.Profiles{})
	must(err)
	term, err := c.TakeOverPlan(ctx, id)
	must(err)
	must(c.ReleaseDrive(ctx, id, term, 5))

	var log strings.Builder
	p := Planner{Control: controlplane.New(c), Logger: slog.New(slog.NewTextHandler(&log, nil))}
	if err := p.Revert(ctx, id); err != nil || log.Len() > 0 {
		t.Errorf("Revert returned %v and logged %q, want no error and no log line", err, &log)
	}
}

func TestAddDriveAdvisesMountingBeforeReplacing(t *testing.T) {
	text := describeClaimedPath("/d1", []uint16{1})
	harmless, _, found := strings.Cut(text, "drive replace /d1 --old 1")
	if !found || !strings.Contains(harmless, "mount it") {
		t.Errorf("got %q, want the advice to mount the disk before the command that replaces it", text)
	}
}
