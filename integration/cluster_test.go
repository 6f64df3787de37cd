package integration

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/signer"
)

// member is a process of a cluster, with its own addresses on the loopback interface.
type member struct {
	*server
	node, gossip string
	secret       string
}

// newMember creates a member without starting it. first is the member that created the cluster. If
// first is nil, the new member creates the cluster.
func newMember(t *testing.T, role string, drives int, first *member, zone string, args ...string) *member {
	t.Helper()
	m := &member{server: newServer(t, drives), node: freeAddress(t), gossip: freeAddress(t)}
	m.role = role
	m.args = append([]string{"--node-address", m.node, "--gossip-address", m.gossip, "--zone", zone, "--name", zone}, args...)
	if first != nil {
		m.secret = first.secret
		m.args = append(m.args, "--join", first.node)
	} else {
		m.secret = filepath.Join(t.TempDir(), "secret")
	}
	m.args = append(m.args, "--cluster-secret-file", m.secret)
	return m
}

// onlyDrives removes the flags that a node needs to join but not to restart.
func (m *member) onlyDrives() {
	for _, flag := range []string{"--join", "--cluster-secret-file", "--expect", "--zone"} {
		if i := slices.Index(m.args, flag); i >= 0 {
			m.args = slices.Delete(m.args, i, i+2)
		}
	}
}

func (m *member) minio() *minio.Client {
	m.t.Helper()
	c, err := minio.New(m.addr, &minio.Options{Creds: credentials.NewStaticV4(accessKey, secretKey, ""), Region: region})
	if err != nil {
		m.t.Fatal(err)
	}
	return c
}

// put stores an object.
func (m *member) put(bucket, key string, body []byte) {
	m.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if _, err := m.minio().PutObject(ctx, bucket, key, bytes.NewReader(body), int64(len(body)), minio.PutObjectOptions{}); err != nil {
		m.t.Fatalf("PUT %s through %s: %v", key, m.addr, err)
	}
}

func (m *member) get(bucket, key string, want []byte) {
	m.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	o, err := m.minio().GetObject(ctx, bucket, key, minio.GetObjectOptions{})
	if err != nil {
		m.t.Fatalf("GET %s through %s: %v", key, m.addr, err)
	}
	defer o.Close()
	got, err := io.ReadAll(o)
	if err != nil || !bytes.Equal(got, want) {
		m.t.Fatalf("GET %s through %s: %d bytes, %v; want %d", key, m.addr, len(got), err, len(want))
	}
}

func (m *member) makeBucket(name string) {
	m.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if err := m.minio().MakeBucket(ctx, name, minio.MakeBucketOptions{}); err != nil {
		m.t.Fatalf("bucket %s through %s: %v", name, m.addr, err)
	}
}

// complete waits until the member sees the given number of nodes and reports none missing.
func (m *member) complete(nodes int) {
	m.t.Helper()
	poll(m.t, time.Minute, 200*time.Millisecond, "the cluster to be complete", func() error {
		out, stderr, err := m.ostraka("admin", "info", "--json")
		if err != nil {
			return fmt.Errorf("%w: %s", err, stderr)
		}
		var info struct {
			Nodes   int      `json:"nodes"`
			Missing []string `json:"missing"`
		}
		if err := json.Unmarshal([]byte(out), &info); err != nil {
			return err
		}
		if info.Nodes != nodes || len(info.Missing) > 0 {
			return fmt.Errorf("%d nodes, missing %q", info.Nodes, info.Missing)
		}
		return nil
	})
}

// counting returns how many processes report request statistics, or 0 if one does not respond.
func (m *member) counting() int {
	m.t.Helper()
	r, err := http.NewRequest(http.MethodGet, "http://"+m.addr+"/-/admin/v1/history?all=true", nil)
	if err != nil {
		m.t.Fatal(err)
	}
	r.Header.Set("X-Amz-Content-Sha256", "UNSIGNED-PAYLOAD")
	answer, err := m.client.Do(signer.SignV4(*r, accessKey, secretKey, "", region))
	if err != nil {
		m.t.Fatal(err)
	}
	defer answer.Body.Close()
	var past struct {
		Processes int      `json:"processes"`
		Silent    []string `json:"silent"`
	}
	if err := json.NewDecoder(answer.Body).Decode(&past); err != nil || answer.StatusCode != http.StatusOK {
		m.t.Fatalf("reading the request history: %s, %v", answer.Status, err)
	}
	if len(past.Silent) > 0 {
		m.t.Logf("no request statistics from %q", past.Silent)
		return 0
	}
	return past.Processes
}

// zones returns the zones of all nodes, in order.
func (m *member) zones() (zones []string) {
	m.t.Helper()
	out, stderr, err := m.ostraka("admin", "node", "list", "--json")
	var list struct {
		Nodes []struct {
			Zone string `json:"zone"`
		} `json:"nodes"`
	}
	if err == nil {
		err = json.Unmarshal([]byte(out), &list)
	}
	if err != nil {
		m.t.Fatalf("the nodes: %v\n%s", err, stderr)
	}
	for _, n := range list.Nodes {
		zones = append(zones, n.Zone)
	}
	slices.Sort(zones)
	return zones
}

// formCluster starts three servers that wait for each other. It returns them when they are ready, and
// the control plane has three voters.
func formCluster(t *testing.T) []*member {
	t.Helper()
	first := newMember(t, "server", 2, nil, "z1", "--expect", "3")
	first.launch()
	poll(t, time.Minute, 10*time.Millisecond, "the cluster secret", func() error {
		_, err := os.Stat(first.secret)
		return err
	})
	all := []*member{first, newMember(t, "server", 2, first, "z2"), newMember(t, "server", 2, first, "z3")}
	for _, m := range all[1:] {
		m.launch()
	}
	for _, m := range all {
		poll(t, time.Minute, 50*time.Millisecond, "the first layout", func() error { return m.probe("/-/ready") })
	}
	first.threeVoters(all[1:]...)
	return all
}

func TestThreeServersFormOneCluster(t *testing.T) {
	t.Parallel()
	all := formCluster(t)
	small, large := randomBody(1, 20_000), randomBody(2, 3_000_000)

	all[0].makeBucket("shared")
	for i, m := range all { // Every member can use the bucket immediately.
		m.put("shared", fmt.Sprintf("small-%d", i), small)
		m.put("shared", fmt.Sprintf("large-%d", i), large)
	}
	for _, m := range all {
		for i := range all {
			m.get("shared", fmt.Sprintf("small-%d", i), small)
			m.get("shared", fmt.Sprintf("large-%d", i), large)
		}
	}

	gateway := newMember(t, "gateway", 0, all[1], "z9")
	gateway.start()
	gateway.get("shared", "large-2", large)
	gateway.makeBucket("by-gateway")
	all[2].put("by-gateway", "k", small)
	gateway.get("by-gateway", "k", small)
	poll(t, time.Minute, time.Second, "the request statistics of all processes", func() error {
		if n := gateway.counting(); n != 4 {
			return fmt.Errorf("got %d processes, want 4", n)
		}
		return nil
	})

	// Once enabling versioning is acknowledged, no member overwrites an object without keeping its
	// version.
	ctx := t.Context()
	for i := range 12 {
		bucket := fmt.Sprintf("versions-%d", i)
		all[0].makeBucket(bucket)
		if err := all[i%3].minio().EnableVersioning(ctx, bucket); err != nil {
			t.Fatal(err)
		}
		for _, m := range append([]*member{gateway}, all...) {
			info, err := m.minio().PutObject(ctx, bucket, "k", strings.NewReader("x"), 1, minio.PutObjectOptions{})
			if err != nil || info.VersionID == "" {
				t.Fatalf("%s put version %q: %v", m.addr, info.VersionID, err)
			}
		}
	}

	stranger := newMember(t, "server", 1, all[0], "z4")
	stranger.secret = filepath.Join(t.TempDir(), "other")
	if err := os.WriteFile(stranger.secret, []byte(strings.Repeat("0123456789abcdef", 4)), 0o600); err != nil {
		t.Fatal(err)
	}
	args := append([]string{"server", "--address", stranger.addr}, stranger.args...)
	args[slices.Index(args, "--cluster-secret-file")+1] = stranger.secret
	if out := refused(t, stranger.env, append(args, stranger.dirs...)...); !strings.Contains(out, "secret") {
		t.Errorf("a node with a different secret printed %q, want an error about the secret", out)
	}

	all[1].kill()
	for i, m := range []*member{all[0], all[2], gateway} {
		key := fmt.Sprintf("without-%d", i)
		m.put("shared", key, large)
		m.get("shared", key, large)
		m.get("shared", "small-1", small)
	}
	all[0].makeBucket("while-one-is-away")
	all[1].onlyDrives()
	all[1].start()
	all[1].complete(4)
	if zones := all[0].zones(); !slices.Equal(zones, []string{"z1", "z2", "z3", "z9"}) {
		t.Errorf("after a start without --zone, the zones are %q, want z1, z2, z3 and z9", zones)
	}
	all[1].get("shared", "without-2", large)
	all[1].put("while-one-is-away", "k", small)
	gateway.get("while-one-is-away", "k", small)
	gateway.stop(time.Minute)

	// Without its disks, the first node does not create a second cluster, regardless of its flags.
	bare := newMember(t, "server", 1, all[0], "z5")
	bare.onlyDrives()
	for i, args := range [][]string{{"--cluster-secret-file", all[0].secret}, nil} {
		empty := t.TempDir()
		if out := refused(t, bare.env, slices.Concat([]string{"server", "--address", bare.addr}, bare.args, args, []string{empty})...); !strings.Contains(out, "mounted") {
			t.Errorf("start %d with an empty directory printed %q, want an error about the mount", i, out)
		}
		if list, err := os.ReadDir(empty); err != nil || len(list) > 0 {
			t.Errorf("the rejected start wrote %v, %v; want nothing", list, err)
		}
	}

	// Simulate a power failure on all nodes, and restart them without peer addresses.
	for _, m := range all {
		m.kill()
		m.onlyDrives()
	}
	for _, m := range all {
		m.launch()
	}
	for _, m := range all {
		m.waitReady()
	}
	for _, m := range all {
		for i := range all {
			m.get("shared", fmt.Sprintf("small-%d", i), small)
			m.get("shared", fmt.Sprintf("without-%d", i), large)
		}
	}
	all[2].put("shared", "after", small)
	all[0].get("shared", "after", small)
	for _, m := range all {
		m.stop(time.Minute)
	}
}

// grows adds a drive to a node. The drive then appears in the layout without partitions. The layout
// is queried through via.
func (m *member) grows(via *member) {
	m.t.Helper()
	m.stop(time.Minute)
	path := m.dirs[0] + "-new"
	if err := os.Mkdir(path, 0o755); err != nil {
		m.t.Fatal(err)
	}
	m.onlyDrives()
	m.dirs = append(m.dirs, path)
	m.start()
	via.complete(3)
	if out, stderr, err := m.ostraka("admin", "drive", "add", path); err != nil || !strings.Contains(out, "is now drive 5") {
		m.t.Fatalf("drive add: %v: %s%s", err, out, stderr)
	}
	var exit *exec.ExitError
	if _, stderr, err := via.ostraka("admin", "layout", "apply", "1"); !errors.As(err, &exit) || exit.ExitCode() != 3 {
		m.t.Errorf("applying an outdated plan returned %v, want exit code 3: %s", err, stderr)
	}
	out, stderr, err := via.ostraka("admin", "layout", "plan", "--json")
	var plan struct {
		Moves  int `json:"moves"`
		Drives []struct {
			Drive  int `json:"drive"`
			Before int `json:"places_before"`
			After  int `json:"places_after"`
			Size   int `json:"capacity_bytes"`
		} `json:"drives"`
	}
	if err == nil {
		err = json.Unmarshal([]byte(out), &plan)
	}
	if err != nil || plan.Moves == 0 || len(plan.Drives) != 5 || plan.Drives[4].Before != 0 || plan.Drives[4].After == 0 {
		m.t.Errorf("a plan for five drives: %v: %s%s", err, out, stderr)
	}
	for _, d := range plan.Drives { // including the drives of the former standalone server
		if d.Size == 0 {
			m.t.Errorf("the plan has no size for drive %d: %s", d.Drive, out)
		}
	}

	// Restart the node with its disks unmounted.
	m.stop(time.Minute)
	t := m.t.(*testing.T)
	m.pull(t)
	m.refusedWith(t, []string{"--join", via.node, "--cluster-secret-file", m.secret}, "mounted")
	m.plug(t)
	m.start()
	via.complete(3)
}

func TestStandaloneServerExpandsIntoCluster(t *testing.T) {
	t.Parallel()
	body := randomBody(3, 200_000)
	first := newMember(t, "server", 2, nil, "z1")
	inCluster := first.args
	first.args = nil
	first.start()
	first.makeBucket("old")
	first.put("old", "k", body)
	first.stop(time.Minute)
	first.args = inCluster
	first.start()
	drives := newMember(t, "node", 2, first, "z2")
	drives.start()
	drives.complete(2)
	first.get("old", "k", body)
	gateway := newMember(t, "gateway", 0, drives, "z3")
	gateway.start()
	gateway.get("old", "k", body)
	gateway.put("old", "new", body)
	first.get("old", "new", body)

	drives.grows(first)

	// The drives now belong to a cluster. In standalone mode they would miss the writes of other
	// nodes.
	first.stop(time.Minute)
	if out := refused(t, first.env, append([]string{"server", "--address", first.addr}, first.dirs...)...); !strings.Contains(out, "--node-address") {
		t.Errorf("a standalone start with a node's drives printed %q, want an error about --node-address", out)
	}
}
