package doctor

import "testing"

func TestLayoutFindings(t *testing.T) {
	offline := []Drive{{Number: 2, Path: "/d2"}}
	plan := &Plan{ID: 4}
	low := []string{"the number of nodes that can fail is 1 instead of 2"}
	fullNewDrive := func(r FullReplacement) LayoutFacts {
		r.Number = 6
		return LayoutFacts{FullReplacements: []FullReplacement{r}}
	}
	for name, test := range map[string]struct {
		facts Facts
		want  string
	}{
		"narrow": {Facts{Layout: 7, LayoutFacts: LayoutFacts{Narrow: 9}}, "\nLAYOUT_NARROW: admin layout plan; admin layout apply 7"},
		"uneven": {Facts{Layout: 7, LayoutFacts: LayoutFacts{Shortfalls: low}}, "\nTOLERANCE_LOW: admin layout plan; admin layout apply 7"},

		"narrow during a plan":        {Facts{Plan: plan, LayoutFacts: LayoutFacts{Narrow: 9}}, "\n"},
		"narrow during a replacement": {Facts{LayoutFacts: LayoutFacts{Narrow: 9, Replacing: true}}, "\nLAYOUT_NARROW: wait"},
		"uneven and full":             {Facts{LayoutFacts: LayoutFacts{Shortfalls: low, Obstacles: low}}, "\nTOLERANCE_LOW: review"},
		"narrow with an offline drive": {Facts{Offline: offline, LayoutFacts: LayoutFacts{Narrow: 9}}, `
DRIVE_OFFLINE can_return: bring_back
DRIVE_OFFLINE: provide_drive; admin drive replace /d2 --old 2 --yes --no-wait
LAYOUT_NARROW: wait`},
		"enough other drives": {Facts{Offline: offline, LayoutFacts: LayoutFacts{MayDrain: true}}, `
DRIVE_OFFLINE can_return: bring_back
DRIVE_OFFLINE no_empty_disk: admin drive drain 2 --dead --yes
DRIVE_OFFLINE: provide_drive; admin drive replace /d2 --old 2 --yes --no-wait`},
		"a drain without moves": {Facts{Plan: plan, LayoutFacts: LayoutFacts{Undrained: []uint16{3}}}, `
DRAIN_INCOMPLETE: admin layout revert 4; review`},
		"a drain that waits for a vote": {Facts{Plan: plan, LayoutFacts: LayoutFacts{AwaitedVotes: []uint16{3}, VoteCandidates: []uint16{4}}}, `
DRAIN_INCOMPLETE: wait`},
		"waiting moves": {Facts{Plan: plan, LayoutFacts: LayoutFacts{MoveShortages: []Shortage{{1, 5}}}}, `
PLAN_NEEDS_SPACE can_free_space: review
PLAN_NEEDS_SPACE: review; admin layout revert 4`},
		"started moves that cannot return": {
			Facts{Plan: plan, LayoutFacts: LayoutFacts{MoveShortages: []Shortage{{1, 5}}, DestinationsWithoutReturn: []uint16{1}}}, `
PLAN_NEEDS_SPACE can_free_space: review
PLAN_NEEDS_SPACE: review`},
		"a rebuild that fits nowhere": {
			Facts{Plan: plan, LayoutFacts: LayoutFacts{MoveShortages: []Shortage{{1, 5}}, RebuildShortages: []Shortage{{1, 5}}}}, `
PLAN_NEEDS_SPACE can_free_space: review
PLAN_NEEDS_SPACE: add_nodes`},
		"a full new drive": {Facts{Full: []uint16{6}, LayoutFacts: fullNewDrive(FullReplacement{MayDrain: true})}, `
DRIVES_FULL can_free_space: review
DRIVES_FULL no_empty_disk: admin drive drain 6 --yes
DRIVES_FULL: review`},
		"a full new drive that is needed": {Facts{Full: []uint16{6}, LayoutFacts: fullNewDrive(FullReplacement{})}, `
DRIVES_FULL can_free_space: review
DRIVES_FULL: review`},
		"a full new drive that is being drained": {
			Facts{Full: []uint16{6}, Plan: plan, LayoutFacts: fullNewDrive(FullReplacement{MayDrain: true, Draining: true})}, `
DRIVES_FULL: wait`},
		"a full new drive that has closed, so that its drain cannot proceed": {
			Facts{Full: []uint16{6}, Plan: plan, LayoutFacts: fullNewDrive(FullReplacement{MayDrain: true, Draining: true, OutOfService: true})}, `
DRIVES_FULL can_free_space: review
DRIVES_FULL: review`},
		"unused paths": {Facts{UnusedPaths: []Drive{{Path: "/d2"}, {Path: "/d3", Node: Node{Name: "n1"}}}}, `
PATH_UNUSED: admin drive add /d2
PATH_UNUSED: admin drive add /d3 --node=n1`},
		"an unused path during a replacement": {Facts{UnusedPaths: []Drive{{Path: "/d2"}}, LayoutFacts: LayoutFacts{Replacing: true}}, "\n"},
		"an empty path that may be an offline drive's": {Facts{UnusedPaths: []Drive{{Path: "/d2"}}, Offline: offline}, `
DRIVE_OFFLINE can_return: bring_back
DRIVE_OFFLINE: provide_drive; admin drive replace /d2 --old 2 --yes --no-wait`},
		"re-encoding": {Facts{LayoutFacts: LayoutFacts{RecodingShortages: []Shortage{{1, 5}}}}, "\nRECODING_NEEDS_SPACE: review"},
	} {
		if got := transcript(&test.facts); got != test.want {
			t.Errorf("%s: got%s\nwant%s", name, got, test.want)
		}
	}
}

func TestFullMetadataDiskIsNamedInsteadOfItsDrives(t *testing.T) {
	f := &Facts{Full: []uint16{1, 2, 3}}
	f.FullMetadataDisks = map[string][]uint16{"the metadata disk at /ssd": {1, 2}}
	const want = "There is no free space on the metadata disk at /ssd (for drives 1, 2) and drive 3."
	if got := Diagnose(f).Findings[0].Summary; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
