package safety

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/health"
)

// layoutOf returns a layout of n drives, numbered from 1.
func layoutOf(t *testing.T, p erasure.Profile, n, perNode int) *placement.Layout {
	t.Helper()
	var drives []placement.Drive
	for i := range n {
		drives = append(drives, placement.Drive{Num: uint16(i + 1), ID: [16]byte{byte(i + 1)}, Node: [16]byte{byte(i/perNode + 1)}})
	}
	l, err := placement.NewLayout(drives, p, 3)
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func allOnline(l *placement.Layout) *Facts {
	f := &Facts{Layout: l, Online: map[uint16]bool{}, Rebuilding: map[uint16]bool{}}
	for _, d := range l.Drives() {
		f.Online[d.Num] = true
	}
	return f
}

func withParity(m int) ClassParity {
	return func(uint32) (string, int) { return placement.ClassReduced, m }
}

// Each case stops the first of five nodes, which has the drives 1 and 2.
func TestObstaclesToStoppingANode(t *testing.T) {
	l := layoutOf(t, erasure.Profile{Data: 7, Parity: 3}, 10, 2)
	missed := func(lists ...[]uint16) func(*Facts) {
		return func(f *Facts) {
			for _, drives := range lists {
				f.Outstanding.Wants = append(f.Outstanding.Wants, health.Want{Partition: 3, Drives: drives, Registers: 4})
			}
		}
	}
	parity := func(m int) func(*Facts) {
		return func(f *Facts) { f.LeastParity = func(uint32) (string, int) { return "REDUCED_REDUNDANCY", m } }
	}
	for _, c := range []struct {
		name   string
		change func(*Facts)
		want   string // empty if the node can be stopped
	}{
		{"nothing is wrong", func(*Facts) {}, ""},
		{"another drive is offline", func(f *Facts) { f.Online[9] = false }, "too few online drives for writes"},
		{"another node is offline", func(f *Facts) { f.Online[9], f.Online[10] = false, false }, "for reads and writes"},
		{"another drive is full", func(f *Facts) { f.Full = map[uint16]bool{9: true} }, "free space"},
		{"its own drive is full", func(f *Facts) { f.Full = map[uint16]bool{1: true} }, ""},
		{"another node has not been compared", func(f *Facts) { f.Outstanding.Behind = []uint16{9, 10} }, "known to be up to date"},
		{"another node missed writes", missed([]uint16{9, 10}), "4 records awaiting repair"},
		{"one other drive missed writes", missed([]uint16{9}), ""},
		{"two reports may describe one record", missed([]uint16{9}, []uint16{7}), "8 records awaiting repair"},
		{"the node itself missed writes", missed([]uint16{1, 2}), ""},
		{"unknown drives missed writes", missed(nil), "4 records awaiting repair"},
		{"unknown drives missed writes, and the node is in doubt", func(f *Facts) {
			missed(nil)(f)
			f.Online[1], f.Online[2] = false, false
		}, "4 records awaiting repair"},
		{"unknown drives missed writes, and the node is already down", func(f *Facts) {
			missed(nil)(f)
			f.Online[1], f.Online[2], f.Down = false, false, map[uint16]bool{1: true, 2: true}
		}, ""},
		{"the list of repairs is incomplete", func(f *Facts) { f.Outstanding.More = true }, "backlog is too large"},
		{"a storage class has enough parity", parity(2), ""},
		{"a storage class has too little parity", parity(1), "REDUCED_REDUNDANCY"},
	} {
		f := Facts{Layout: l, Online: map[uint16]bool{}}
		for _, d := range l.Drives() {
			f.Online[d.Num] = true
		}
		c.change(&f)
		if got := strings.Join(Decide(&f, []uint16{1, 2}, Temporary).Reasons, "; "); (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

// Each case permanently removes the offline drive 3 from a 2+2 layout.
func TestPermanentLoss(t *testing.T) {
	pending := func(drives ...uint16) func(*Facts) {
		return func(f *Facts) {
			f.Audit, f.Outstanding.Wants = nil, []health.Want{{Drives: drives, Registers: 1, Checked: health.Readable}}
		}
	}
	for name, c := range map[string]struct {
		change func(*Facts)
		want   Answer
	}{
		"nothing else is wrong":                {func(*Facts) {}, Safe},
		"writes already fail":                  {func(f *Facts) { f.Online[4] = false }, Safe},
		"writes would start to fail":           {func(f *Facts) { f.Online[3], f.Online[4] = true, false }, Unsafe},
		"no read quorum":                       {func(f *Facts) { f.Online[2], f.Online[4] = false, false }, Unsafe},
		"another drive is full":                {func(f *Facts) { f.Full = map[uint16]bool{1: true} }, Safe},
		"one drive is being rebuilt":           {func(f *Facts) { f.Rebuilding[4] = true }, Safe},
		"two drives are being rebuilt":         {func(f *Facts) { f.Rebuilding[2], f.Rebuilding[4] = true, true }, Unsafe},
		"a class has too little parity":        {func(f *Facts) { f.Rebuilding[4], f.LeastParity = true, withParity(1) }, Unsafe},
		"such a class may be in use":           {func(f *Facts) { f.LeastParity, f.ClassesAssumed = withParity(0), true }, Unknown},
		"two drives have not been compared":    {func(f *Facts) { f.Outstanding.Behind = []uint16{1, 2} }, Unknown},
		"a record depends on the drive":        {func(f *Facts) { f.Audit.Dependent.Count = 1 }, Unsafe},
		"a record could not be verified":       {func(f *Facts) { f.Audit.Unverified.Count = 1 }, Unknown},
		"a repair list is unreadable":          {func(f *Facts) { f.Audit.Silent = []uint16{1} }, Unknown},
		"the drive's own list is unreadable":   {func(f *Facts) { f.Audit.Silent = []uint16{3} }, Safe},
		"the audit was interrupted":            {func(f *Facts) { f.Audit.Complete = false }, Unknown},
		"the audit is for another drive":       {func(f *Facts) { f.Audit.Without = []uint16{4} }, Unknown},
		"the lists are truncated":              {func(f *Facts) { f.Audit, f.Outstanding.More = nil, true }, Unknown},
		"only the drive itself missed writes":  {pending(3), Safe},
		"shards were counted but not verified": {pending(1), Unknown},
		"unknown drives missed writes":         {pending(), Unknown},
		"no layout":                            {func(f *Facts) { f.Layout = nil }, Unknown},
	} {
		f := allOnline(layoutOf(t, erasure.Profile{Data: 2, Parity: 2}, 4, 1))
		f.Online[3], f.Audit = false, &health.Audit{Without: []uint16{3}, Complete: true}
		c.change(f)
		if v := Decide(f, []uint16{3}, Permanent); v.Answer != c.want || (len(v.Reasons) == 0) != (c.want == Safe) {
			t.Errorf("%s: got %v %q, want %v", name, v.Answer, v.Reasons, c.want)
		}
	}
}

// Objects written before a widening stay on the original drives until they are re-encoded.
func TestLossOfADriveWithDataOfAnEarlierProfile(t *testing.T) {
	must := func(l *placement.Layout, err error) *placement.Layout {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return l
	}
	l, wide := layoutOf(t, erasure.Profile{Data: 1}, 1, 1), erasure.Profile{Data: 2, Parity: 2}
	for _, d := range layoutOf(t, wide, 4, 1).Drives()[1:] {
		l = must(l.WithDrive(d))
	}
	l = must(l.WithProfile(wide, placement.ReducedProfile(wide)))
	for p := range l.Partitions() {
		moves := []placement.Move{{Partition: p, Position: 1, To: 2}, {Partition: p, Position: 2, To: 3}, {Partition: p, Position: 3, To: 4}}
		l = must(l.Move(moves, []int{1, 1, 1}))
	}
	f := allOnline(l)
	f.Outstanding.OldProfiles = true
	for num, want := range map[uint16]Answer{1: Unknown, 2: Safe} {
		if v := Decide(f, []uint16{num}, Permanent); v.Answer != want {
			t.Errorf("without drive %d: got %v %q, want %v", num, v.Answer, v.Reasons, want)
		}
	}
	for width, want := range map[int]Answer{1: Unknown, 3: Safe} {
		f.Outstanding.RecodedWidth = width
		if v := Decide(f, []uint16{1}, Permanent); v.Answer != want {
			t.Errorf("with data re-encoded to the width %d: got %v %q, want %v", width, v.Answer, v.Reasons, want)
		}
	}
}

// modelObject is an acknowledged object with the drives that really have its shards.
type modelObject struct {
	group   placement.Group
	holders []uint16
}

// randomDeployment returns objects, and facts that are true of them but may be incomplete.
func randomDeployment(rng *rand.Rand, l *placement.Layout) (*Facts, []modelObject) {
	f, profile := allOnline(l), l.Profile()
	if rng.IntN(3) == 0 {
		profile = l.Reduced()
		f.LeastParity = withParity(int(profile.Parity))
	}
	for _, d := range l.Drives() {
		switch rng.IntN(24) {
		case 0:
			f.Online[d.Num] = false
		case 1:
			f.Rebuilding[d.Num] = true
		case 2:
			f.Outstanding.Behind = append(f.Outstanding.Behind, d.Num)
		}
	}
	var objects []modelObject
	for p := range l.Partitions() {
		o, missed := modelObject{group: l.Group(p)}, []uint16(nil)
		for i, pos := range rng.Perm(l.N())[:profile.N()] {
			num := o.group.Drives[pos]
			if former, moving := o.group.SourceAt(pos); i >= placement.ShardQuorum(profile, o.group.Spread) && rng.IntN(8) == 0 {
				missed = append(missed, num)
			} else if moving && rng.IntN(2) == 0 {
				o.holders = append(o.holders, former)
			} else {
				o.holders = append(o.holders, num)
			}
		}
		o.holders = slices.DeleteFunc(o.holders, func(num uint16) bool { return f.Rebuilding[num] || slices.Contains(f.Outstanding.Behind, num) })
		switch report := rng.IntN(8); {
		case missed == nil:
		case report == 0:
			f.Outstanding.More = true
		case report == 1:
			f.Outstanding.Wants = append(f.Outstanding.Wants, health.Want{Partition: p, Registers: 1})
		default:
			f.Outstanding.Wants = append(f.Outstanding.Wants, health.Want{Partition: p, Drives: missed, Registers: 1})
		}
		objects = append(objects, o)
	}
	return f, objects
}

func TestSafeNeverLosesAnObjectOfTheModel(t *testing.T) {
	answers := map[Answer]int{}
	for seed := range uint64(100) {
		rng := rand.New(rand.NewPCG(seed, 1))
		p := erasure.Profile{Data: uint8(1 + rng.IntN(5)), Parity: uint8(1 + rng.IntN(4))}
		l := layoutOf(t, p, p.N()+rng.IntN(4), 1+rng.IntN(2))
		if g, to := l.Group(0), uint16(len(l.Drives())); g.Position(to) < 0 {
			var err error
			if l, err = l.Move([]placement.Move{{From: g.Drives[0], To: to}}, []int{g.Spread}); err != nil {
				t.Fatalf("seed %d: %v", seed, err)
			}
		}
		for range 200 {
			f, objects := randomDeployment(rng, l)
			lost, loss := []uint16{uint16(1 + rng.IntN(len(l.Drives()))), uint16(1 + rng.IntN(len(l.Drives())))}[rng.IntN(2):], Loss(rng.IntN(2))
			isLost := func(num uint16) bool { return slices.Contains(lost, num) }
			left := func(drives []uint16) int {
				return len(slices.DeleteFunc(slices.Clone(drives), func(num uint16) bool { return isLost(num) || !f.Online[num] }))
			}
			answer := Decide(f, lost, loss).Answer
			answers[answer]++
			for _, o := range objects {
				if answer != Safe || loss == Permanent && !slices.ContainsFunc(o.holders, isLost) {
					continue
				}
				if q, members := o.group.Quorum, left(o.group.Drives); left(o.holders) < int(p.Data) || members < q.R || loss == Temporary && members < q.W {
					t.Fatalf("seed %d: losing %v (%d) is reported as safe, but %+v needs them; facts: %+v", seed, lost, loss, o, f)
				}
			}
		}
	}
	if min(answers[Safe], answers[Unsafe], answers[Unknown]) < 1000 {
		t.Errorf("got the verdicts %v, want at least 1000 of each", answers)
	}
}

func TestUploadsFailIfFullDrivesUseUpTheParity(t *testing.T) {
	for _, c := range []struct {
		parity   uint8
		full     int
		writable bool
	}{{1, 1, false}, {2, 1, true}, {2, 2, false}} {
		f := allOnline(layoutOf(t, erasure.Profile{Data: 4, Parity: c.parity}, 4+int(c.parity), int(c.parity)))
		f.Full = map[uint16]bool{1: true, 2: c.full == 2}
		if m := newScenario(f, nil).margin(); m.Writable != c.writable {
			t.Errorf("%+v: got %+v", c, m)
		}
	}
}
