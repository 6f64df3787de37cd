package machine

import (
	"strings"
	"testing"
)

func TestMissingMountCausesAWarning(t *testing.T) {
	for _, c := range []struct {
		name    string
		devices map[string]uint64 // Unlisted paths are on device 1, the root file system.
		path    string
		drives  []string
		says    string
	}{
		{"the disk is mounted", map[string]uint64{"/mnt/d1": 2, "/mnt/d2": 3, "/mnt/d3": 4}, "/mnt/d3", []string{"/mnt/d1", "/mnt/d2"}, ""},
		{"the disk is not mounted", map[string]uint64{"/mnt/d1": 2, "/mnt/d2": 3}, "/mnt/d3", []string{"/mnt/d1", "/mnt/d2"}, "nothing is mounted at /mnt/d3"},
		{"one other drive, and it is a mount point", map[string]uint64{"/mnt/d1": 2}, "/mnt/d3", []string{"/mnt/d1"}, "nothing is mounted"},
		{"all in one directory", nil, "/data/d3", []string{"/data/d1", "/data/d2"}, ""},
		{"all on one mounted file system", map[string]uint64{"/mnt": 2, "/mnt/d1": 2, "/mnt/d2": 2, "/mnt/d3": 2}, "/mnt/d3", []string{"/mnt/d1", "/mnt/d2"}, ""},
		{"directories below mount points, and the new one on the root", map[string]uint64{"/mnt/d1": 2, "/mnt/d1/data": 2, "/mnt/d2": 3, "/mnt/d2/data": 3}, "/mnt/d3/data",
			[]string{"/mnt/d1/data", "/mnt/d2/data"}, "on the root file system"},
		{"directories below mount points, and all mounted", map[string]uint64{"/mnt/d1": 2, "/mnt/d1/data": 2, "/mnt/d2": 3, "/mnt/d2/data": 3, "/mnt/d3": 4, "/mnt/d3/data": 4}, "/mnt/d3/data",
			[]string{"/mnt/d1/data", "/mnt/d2/data"}, ""},
		{"two on one disk", map[string]uint64{"/mnt/d1": 2, "/mnt/d1/a": 2, "/mnt/d1/b": 2, "/mnt/d2": 3, "/mnt/d2/a": 3}, "/mnt/d1/b", []string{"/mnt/d1/a", "/mnt/d2/a"}, "as the drive at /mnt/d1/a"},
		{"no other drive", nil, "/data/d3", nil, ""},
	} {
		got := missingMountWarning(c.path, c.drives, func(path string) (uint64, bool) {
			if d, ok := c.devices[path]; ok {
				return d, true
			}
			return 1, true
		})
		if (got == "") != (c.says == "") || !strings.Contains(got, c.says) {
			t.Errorf("%s: %q, want %q", c.name, got, c.says)
		}
	}
	if got := missingMountWarning("/no/such/path", []string{"/"}, deviceOf); got != "" {
		t.Errorf("with unknown devices, the warning is %q, want none", got)
	}
}

func TestParseMountInfo(t *testing.T) {
	list := parseMounts([]byte(`1023 812 0:98 / / rw,relatime master:300 - overlay overlay rw,lowerdir=/l/A:/l/B,upperdir=/u,workdir=/w
1025 1023 0:102 / /proc rw,nosuid - proc proc rw
1031 1023 254:1 /var/lib/docker/volumes/v/_data /data rw,relatime master:1 - ext4 /dev/vda1 rw
1032 1023 254:1 /srv/my\040disk /mnt/my\040disk rw,relatime - ext4 /dev/vda1 rw
1033 1023 254:1 /var/lib/docker/containers/c/hosts /etc/hosts rw,relatime - ext4 /dev/vda1 rw
1034 1031 254:9 / /data/d2 rw,relatime shared:1 master:2 - xfs /dev/vdb rw
nonsense
`))
	for _, c := range []struct{ path, point, kind string }{
		{"/", "/", "overlay"}, {"/tmp/d1", "/", "overlay"}, {"/database", "/", "overlay"}, {"/data/d1", "/data", "ext4"}, {"/data/d2", "/data/d2", "xfs"},
		{"/data/d2/x", "/data/d2", "xfs"}, {"/mnt/my disk", "/mnt/my disk", "ext4"}, {"/mnt", "/", "overlay"},
	} {
		if m, ok := mountOf(list, c.path); !ok || m.point != c.point || m.kind != c.kind {
			t.Errorf("%s is on %+v, want %s at %s", c.path, m, c.kind, c.point)
		}
	}
	if _, ok := mountOf(nil, "/d"); ok {
		t.Error("mountOf found a mount in an empty list")
	}
}

func TestContainerEntrypointIsDetected(t *testing.T) {
	for _, c := range []struct {
		name        string
		pid, parent int
		comm        string
		want        bool
	}{
		{"the first process", 1, 0, "ostraka", true},
		{"behind the init of a runtime", 7, 1, "docker-init", true},
		{"a service of a whole system", 300, 1, "systemd", false},
		{"a script that is the first process", 12, 1, "sh", false},
		{"a trial in a shell of a container", 90, 80, "sleep", false},
		{"docker exec", 33, 0, "sleep", false},
	} {
		if got := isContainerEntrypoint(c.pid, c.parent, c.comm); got != c.want {
			t.Errorf("%s: %v", c.name, got)
		}
	}
}

func TestEphemeralPathsAreDescribed(t *testing.T) {
	list := []mount{{point: "/", root: "/"}, {point: "/data", root: "/" + strings.Repeat("0f", 32) + "/_data"}, {point: "/mnt", root: "/srv"}}
	for contained, want := range map[bool]string{
		true:  "/export is in the container's own layer; /data/d1 is on an anonymous volume",
		false: "/data/d1 is on an anonymous volume",
	} {
		inLayer := func([]string) ([]string, bool) { return []string{"/export"}, contained }
		if got := strings.Join(describeEphemeral(list, []string{"/data/d1", "/mnt/d2", "/export"}, inLayer), "; "); got != want {
			t.Errorf("as the main command %t: got %q, want %q", contained, got, want)
		}
	}
}

func TestAnonymousVolumesAreRecognized(t *testing.T) {
	id := strings.Repeat("0123456789abcdef", 4)
	for root, want := range map[string]bool{
		"/var/lib/docker/volumes/" + id + "/_data":                       true,
		"/" + id + "/_data":                                              true,
		"/var/lib/containers/storage/volumes/" + id + "/_data":           true,
		"/io.containerd.grpc.v1.cri/containers/" + id + "/volumes/" + id: true,
		"/var/lib/docker/volumes/project_minio/_data":                    false,
		"/srv/" + id: false,
	} {
		list := []mount{{point: "/", root: "/"}, {point: "/data", root: root}, {point: "/data/d2", root: "/srv/d2"}}
		got := onAnonymousVolumes(list, []string{"/data/d1", "/data/d2", "/export"})
		if (len(got) > 0) != want || want && strings.Join(got, " ") != "/data/d1" {
			t.Errorf("with %s mounted at /data, the paths %q are on anonymous volumes", root, got)
		}
	}
}
