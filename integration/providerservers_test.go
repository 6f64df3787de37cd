package integration

import (
	"flag"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

var (
	requireProviders = flag.Bool("require-providers", false, "also test with Garage, SeaweedFS and rclone, which must be installed")
	withCeph         = flag.Bool("ceph", false, "also test with Ceph RGW; needs ceph-mon, ceph-osd and radosgw")
)

// needProvider skips the test without -require-providers, so that the default run does not depend on the
// installed programs. With the flag, a command must succeed and print the given text.
func needProvider(t *testing.T, text string, command ...string) {
	t.Helper()
	if !*requireProviders {
		t.Skipf("NOT RUN: to test with %s, run make providers", command[0])
	}
	if out, err := exec.Command(command[0], command[1:]...).CombinedOutput(); err != nil || !strings.Contains(string(out), text) {
		t.Fatalf("%q is not installed or too old; run make providers INSTALL=1: %v\n%s", command, err, out)
	}
}

// runDaemon starts a program in dir. It is killed at the end of the test, or by the returned function.
func runDaemon(t *testing.T, dir, name string, args ...string) (kill func()) {
	t.Helper()
	cmd := exec.Command(name, args...)
	cmd.Dir = dir
	p, _ := startDaemon(t, cmd)
	return p.Kill
}

// runTool runs a program to its end, and returns its standard output.
func runTool(t *testing.T, name string, args ...string) string {
	t.Helper()
	var stderr strings.Builder
	cmd := exec.CommandContext(t.Context(), name, args...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s %q: %v\n%s", name, args, err, stderr.String())
	}
	return string(out)
}

func writeProviderConfig(t *testing.T, dir, name, text string) (path string) {
	t.Helper()
	path = filepath.Join(dir, name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// awaitProvider waits until an S3 API accepts the keys of the tests.
func awaitProvider(t *testing.T, addr string) *replicationSite {
	t.Helper()
	site := &replicationSite{importClient: newImportClient(t, addr, accessKey, secretKey), url: "http://" + addr, key: accessKey, secret: secretKey}
	poll(t, 5*time.Minute, 200*time.Millisecond, "the store to be ready", func() error {
		_, err := site.ListBuckets(t.Context())
		return err
	})
	return site
}

// startSeaweedFS starts SeaweedFS on loopback addresses.
func startSeaweedFS(t *testing.T) *replicationSite {
	t.Helper()
	needProvider(t, "version", "weed", "version")
	dir, addr := t.TempDir(), freeAddress(t)
	config := writeProviderConfig(t, dir, "s3.json", `{"identities": [{"name": "admin", "actions": ["Admin", "Read", "Write", "List", "Tagging"],
		"credentials": [{"accessKey": "`+accessKey+`", "secretKey": "`+secretKey+`"}]}]}`)
	port := func(address string) string {
		_, number, _ := net.SplitHostPort(address)
		return number
	}
	args := []string{"server", "-dir=" + dir, "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-master.telemetry=false", "-master.volumeSizeLimitMB=64",
		"-volume.max=100", "-s3", "-s3.port.iceberg=0", "-s3.config=" + config, "-s3.port=" + port(addr)}
	for _, name := range []string{"master.port", "master.port.grpc", "volume.port", "volume.port.grpc", "filer.port", "filer.port.grpc", "s3.port.grpc"} {
		args = append(args, "-"+name+"="+port(freeAddress(t)))
	}
	runDaemon(t, dir, "weed", args...)
	return awaitProvider(t, addr)
}

// startRcloneServer serves a temporary directory with `rclone serve s3`.
func startRcloneServer(t *testing.T) *replicationSite {
	t.Helper()
	needProvider(t, "--auth-key", "rclone", "serve", "s3", "--help")
	dir, addr := t.TempDir(), freeAddress(t)
	runDaemon(t, dir, "rclone", "serve", "s3", "--config", filepath.Join(dir, "rclone.conf"), "--cache-dir", dir, "--addr", addr,
		"--auth-key", accessKey+","+secretKey, t.TempDir())
	return awaitProvider(t, addr)
}

// startGarage starts a single Garage node on loopback addresses. run executes one of its commands.
func startGarage(t *testing.T, buckets ...string) (site *replicationSite, run func(args ...string) string) {
	t.Helper()
	needProvider(t, "garage", "garage", "--version")
	dir, addr, rpc := t.TempDir(), freeAddress(t), freeAddress(t)
	config := writeProviderConfig(t, dir, "garage.toml", fmt.Sprintf(`metadata_dir = "%s/meta"
data_dir = "%[1]s/data"
db_engine = "sqlite"
replication_factor = 1
rpc_bind_addr = "%s"
rpc_public_addr = "%[2]s"
rpc_secret = "%s"
[s3_api]
s3_region = "%s"
api_bind_addr = "%s"
`, dir, rpc, strings.Repeat("ab", 32), region, addr))
	run = func(args ...string) string {
		t.Helper()
		return runTool(t, "garage", append([]string{"-c", config}, args...)...)
	}
	site = &replicationSite{url: "http://" + addr, key: "GK" + strings.Repeat("12", 12), secret: strings.Repeat("34", 32)}
	site.importClient = newImportClient(t, addr, site.key, site.secret)
	site.start = func() {
		site.kill = runDaemon(t, dir, "garage", "-c", config, "server")
		poll(t, time.Minute, 100*time.Millisecond, "Garage to be ready", func() error { return exec.Command("garage", "-c", config, "status").Run() })
	}
	site.start()
	node, _, _ := strings.Cut(run("node", "id", "-q"), "@")
	run("layout", "assign", "-z", "z1", "-c", "1G", node)
	run("layout", "apply", "--version", "1")
	run("key", "import", "--yes", site.key, site.secret)
	run("key", "allow", "--create-bucket", site.key)
	for _, bucket := range buckets {
		run("bucket", "create", bucket)
		run("bucket", "allow", "--read", "--write", bucket, "--key", site.key)
	}
	return site, run
}

// startCeph starts one monitor, one OSD that stores its data in memory, and RGW, on loopback addresses.
// The user belongs to a tenant, which adds an element to listings.
func startCeph(t *testing.T) *replicationSite {
	t.Helper()
	if !*withCeph {
		t.Skip("NOT RUN: enable Ceph with -ceph")
	}
	const fsid = "7a1c0f0e-3f0b-4c59-9d0a-5b1d2c3e4f50"
	dir, addr, monitor := t.TempDir(), freeAddress(t), "[v2:"+freeAddress(t)+"]"
	config := writeProviderConfig(t, dir, "ceph.conf", fmt.Sprintf(`[global]
fsid = %s
mon host = %s
ms bind msgr1 = false
ms mon client mode = crc
auth cluster required = none
auth service required = none
auth client required = none
run dir = %s
crash dir = %[3]s
admin socket =
log file =
mon cluster log file = %[3]s/cluster.log
mon data = %[3]s/mon
mon data avail crit = 1
osd data = %[3]s/osd
osd objectstore = memstore
osd pool default size = 1
osd pool default pg num = 4
osd pool default pgp num = 4
osd crush chooseleaf type = 0
rgw data = %[3]s
rgw frontends = beast endpoint=%s
rgw thread pool size = 32
[osd]
public addr = 127.0.0.1
cluster addr = 127.0.0.1
`, fsid, monitor, dir, addr))
	if err := os.Mkdir(filepath.Join(dir, "osd"), 0o700); err != nil {
		t.Fatal(err)
	}
	monmap := filepath.Join(dir, "monmap")
	runTool(t, "monmaptool", "-c", config, "--create", "--fsid", fsid, "--addv", "a", monitor, monmap)
	runTool(t, "ceph-mon", "-c", config, "-i", "a", "--mkfs", "--monmap", monmap)
	runDaemon(t, dir, "ceph-mon", "-c", config, "-i", "a", "-f")
	runTool(t, "ceph", "-c", config, "--connect-timeout", "120", "osd", "create")
	runTool(t, "ceph-osd", "-c", config, "-i", "0", "--mkfs")
	runDaemon(t, dir, "ceph-osd", "-c", config, "-i", "0", "-f")
	runTool(t, "timeout", "300", "radosgw-admin", "-c", config, "user", "create", "--tenant", "team", "--uid", "test", "--display-name", "test",
		"--access-key", accessKey, "--secret", secretKey)
	runDaemon(t, dir, "radosgw", "-c", config, "-f")
	return awaitProvider(t, addr)
}
