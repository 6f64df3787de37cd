package admin

import (
	"context"
	"net/http"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/devices"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/health"
)

func TestTolerableDiskLosses(t *testing.T) {
	l := layoutOf(t, erasure.Profile{Data: 4, Parity: 2}, 6)
	all := func(uint16) bool { return true }
	for _, c := range []struct {
		name    string
		on      string // one letter per drive names its disk; a space means unknown
		lose    int
		n, want int
	}{
		{"a disk for each", "abcdef", 2, 0, 2},
		{"none is known", "      ", 2, 0, 2},
		{"one disk for all", "aaaaaa", 2, 1, 0},
		{"one disk for two", "aabcde", 2, 5, 1},
		{"two on each", "aabbcc", 2, 3, 1},
		{"three on each", "aaabbb", 2, 2, 0},
		{"some are not known", "aa    ", 2, 5, 1},
		{"nothing may be lost", "aabbcc", 0, 3, 0},
	} {
		on := map[uint16]string{}
		for i, name := range strings.Split(c.on, "") {
			if name != " " {
				on[uint16(i+1)] = name
			}
		}
		if n, got := Disks(l, all, on, c.lose); n != c.n || got != c.want {
			t.Errorf("%s: %d disks, %d tolerated failures; want %d, %d", c.name, n, got, c.n, c.want)
		}
	}
}

func TestTolerableNodeAndZoneLosses(t *testing.T) {
	profile := erasure.Profile{Data: 4, Parity: 2}
	var drives []placement.Drive // Each drive has its own node, and each zone has two nodes.
	for i := range 6 {
		drives = append(drives, placement.Drive{Num: uint16(i + 1), ID: [16]byte{byte(i + 1)}, Node: [16]byte{byte(i + 1)}, Zone: string(rune('a' + i/2))})
	}
	l, err := placement.NewLayout(drives, profile, 4)
	if err != nil {
		t.Fatal(err)
	}
	all := func(uint16) bool { return true }
	for lose, want := range []int{0, 0, 1} {
		nodes, zones := tolerableDomainLosses(l, all, lose)
		if nodes == nil || zones == nil || *nodes != lose || *zones != want {
			t.Errorf("with %d tolerated drive failures, the tolerated node and zone failures are wrong: %v nodes, %v zones",
				lose, nodes, zones)
		}
	}
	if nodes, zones := tolerableDomainLosses(layoutOf(t, profile, 6), all, 2); nodes != nil || zones != nil {
		t.Error("a single node reports a tolerance for node or zone failures, want none")
	}
}

// Two drives share one file system. Every report for operators must count the underlying disk only
// once.
func TestSharedDiskIsCountedOnce(t *testing.T) {
	f := newFake()
	f.paths[1] = node.PathStatus{Path: "/d2", Num: 2, Known: true, Open: true}
	on := func() disk.DriveInfo {
		return disk.DriveInfo{State: disk.Online, Total: 1000, Avail: 400, Place: devices.Place{FileSystem: "sda1", Disk: "sda"}}
	}
	samples := infos(map[uint16]func() disk.DriveInfo{1: on, 2: on})
	var h *Handler
	h = f.handlerOf(layoutOf(t, erasure.Profile{Data: 1, Parity: 1}, 2), func(c *Config) {
		c.Samples = samples
		c.Metrics = NewMetrics(
			Sources{
				Drives:     f,
				Samples:    samples,
				Stats:      func() object.Stats { return object.Stats{} },
				Backlog:    f,
				Healer:     fakeHealer{f},
				Redundancy: func(ctx context.Context) adminapi.Redundancy { return h.Redundancy(ctx) },
			},
		).Handler()
	})
	for _, c := range []struct {
		path string
		has  []string
	}{
		{"/-/admin/v1/info", []string{`"total_bytes": 1000,`, `"free_bytes": 400,`, `"usable_free_bytes": 200,`, `"may_lose": 1,`, `"may_lose_disks": 0,`, `"disks": 1`}},
		{"/-/admin/v1/drives", []string{`"file_system": "sda1"`, `"disk": "sda"`}},
		{"/-/metrics", []string{"\nostraka_total_bytes 1000\n", "\nostraka_free_bytes 400\n",
			"\nostraka_drives_may_be_lost 1\n", "\nostraka_disks_may_be_lost 0\n", "\nostraka_writable 1\n",
			"\nostraka_readable 1\n"}},
	} {
		status, body := ask(t, h, "GET", c.path)
		for _, want := range c.has {
			if status != 200 || !strings.Contains(body, want) {
				t.Errorf("%s: got status %d, want 200 and a body with %q:\n%.3000s", c.path, status, want, body)
			}
		}
	}
	if says := h.Redundancy(t.Context()).String(); !strings.Contains(says, "all drives share one physical disk") {
		t.Errorf("the redundancy is described as %s, want a mention of the shared disk", says)
	}
}

func TestPublicReadinessReportsADegradedClusterWithoutDetails(t *testing.T) {
	f := newFake()
	f.leaderless = true
	h := f.handlerOf(layoutOf(t, erasure.Profile{Data: 1, Parity: 1}, 2), func(cfg *Config) {
		cfg.MetricsAllowed = func(*http.Request) bool { return false }
	})
	if _, body := ask(t, h, "GET", "/-/ready"); !strings.Contains(body, `"degraded": true`) || strings.Contains(body, "drive") {
		t.Errorf("without a leader, readiness is %s, want it degraded, and no details", body)
	}
}

func TestReadinessReportsWhetherWritesWork(t *testing.T) {
	f := newFake() // The second of two drives is offline, and a write needs both.
	h := f.handler()
	for _, c := range []struct {
		target string
		status int
		has    string
	}{
		{"/-/ready", 200, `"writes": false`},
		{"/-/ready", 200, `"writes_reason": "1 of 2 drives per partition are online, but writes need 2"`},
		{"/-/ready?writes", 503, `"reason": "1 of 2 drives`},
		{"/-/ready?writes=true", 503, `"not ready"`},
		{"/-/ready?writes=false", 200, `"ready"`},
		{"/-/ready?x=1", 200, `"ready"`},
	} {
		if status, body := ask(t, h, "GET", c.target); status != c.status || !strings.Contains(body, c.has) {
			t.Errorf("%s: %d %s, want %d with %s", c.target, status, body, c.status, c.has)
		}
	}
	f.paths[1] = node.PathStatus{Path: "/d2", Num: 2, Known: true, Open: true}
	if status, body := ask(t, h, "GET", "/-/ready?writes"); status != 200 || !strings.Contains(body, `"writes": true`) {
		t.Errorf("with all drives online, readiness is %d %s, want 200 and writable", status, body)
	}
}

// Two nodes report the same disk names, and a third node runs an older version that reports no disk
// names. Disks with the same name on different nodes must count as different disks.
func TestDiskNamesAreScopedToTheirNode(t *testing.T) {
	f := newFake()
	f.paths = f.paths[:1]
	drive := func(num int, disk string) adminapi.DriveStatus {
		return adminapi.DriveStatus{Number: &num, State: "online", Disk: disk, FileSystem: disk, Total: 100, Free: 50}
	}
	l := layoutOf(t, erasure.Profile{Data: 3, Parity: 3}, 6)
	h := f.handlerOf(l, func(c *Config) {
		c.DriveOnline = func(uint16) bool { return true }
		c.Nodes = func(context.Context) []adminapi.NodeStatus {
			return []adminapi.NodeStatus{{ID: "self", Self: true}, {ID: "a", Name: "a", Drives: []adminapi.DriveStatus{drive(2, "sda"), drive(3, "sda")}},
				{ID: "b", Name: "b", Drives: []adminapi.DriveStatus{drive(4, "sda")}}, {ID: "c", Name: "c", Drives: []adminapi.DriveStatus{drive(5, ""), drive(6, "")}}}
		}
	})
	h.pollDrives(t.Context())
	if r := h.redundancy(health.Outstanding{}, 0); r.Disks != 5 || r.MayLose != 3 || r.MayLoseDisks != 2 {
		t.Errorf("got %+v; want 5 disks and 2 tolerated failures, because one disk has two drives", r)
	}
}

func TestTolerableDiskLossesIncludeMetadataDisks(t *testing.T) {
	l := layoutOf(t, erasure.Profile{Data: 4, Parity: 2}, 6)
	names := func(letters string) map[uint16]string {
		on := map[uint16]string{}
		for i, name := range strings.Split(letters, "") {
			if name != " " {
				on[uint16(i+1)] = name
			}
		}
		return on
	}
	for _, c := range []struct {
		metadata string // one letter per drive; the drives themselves are on disks a to f
		n, want  int
	}{{"uvwxyz", 0, 2}, {"abcdef", 0, 2}, {"xyzxyz", 9, 1}, {"xyxyxy", 8, 0}, {"xx    ", 7, 1}, {" aa   ", 6, 0}} {
		n, got := adminapi.DisksWithMetadata(l, func(uint16) bool { return true }, names("abcdef"), names(c.metadata), 2)
		if n != c.n || got != c.want {
			t.Errorf("%q: %d disks, %d tolerated failures; want %d, %d", c.metadata, n, got, c.n, c.want)
		}
	}
}
