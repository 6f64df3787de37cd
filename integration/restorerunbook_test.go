package integration

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math/bits"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"filippo.io/age"
	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/sse"
)

// restoreDrill runs the commands of docs/operations/backup.md in a directory that has key.txt.
type restoreDrill struct {
	t         *testing.T
	dir       string
	recipient string
	backup    string // $BACKUP
}

func newRestoreDrill(t *testing.T) *restoreDrill {
	d := &restoreDrill{t: t, dir: t.TempDir()}
	key, err := age.GenerateX25519Identity()
	d.check(err)
	d.recipient = key.Recipient().String()
	d.check(os.WriteFile(filepath.Join(d.dir, "key.txt"), []byte("\ufeff# from Windows\r\n"+key.String()+"\r\n"), 0o600))
	return d
}

func (d *restoreDrill) check(err error) {
	d.t.Helper()
	if err != nil {
		d.t.Fatal(err)
	}
}

func (d *restoreDrill) flags() []string {
	return []string{"--backup-dir", d.dir, "--backup-recipient", d.recipient, "--shutdown-delay", "0s"}
}

// takeNewestBackup moves the last automatic backup of a stopped server to $BACKUP.
func (d *restoreDrill) takeNewestBackup() {
	d.t.Helper()
	files, err := filepath.Glob(filepath.Join(d.dir, "*.backup.age"))
	if len(files) == 0 {
		d.t.Fatalf("no automatic backup was written: %v", err)
	}
	d.backup = filepath.Join(d.dir, "taken")
	d.check(os.Rename(slices.Max(files), d.backup))
}

// follow runs one section of the runbook for a server.
func (d *restoreDrill) follow(s *server, heading string) string {
	d.t.Helper()
	headings := []string{"Restoring a lost control plane", "Restoring a cluster", "Restoring without a backup", "Repeating a restore",
		"Resuming paused buckets", "Restoring users, keys and settings", "Recovering from a total loss"}
	script := commandsOf(d.t, "docs/operations/backup.md", heading, headings[slices.Index(headings, heading)+1])
	if len(s.dirs) > 0 {
		script = strings.ReplaceAll(script, "/mnt/d1", s.dirs[0])
	}
	ctx, cancel := context.WithTimeout(d.t.Context(), 2*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "bash", "-euc", `sudo() { shift 2; "$@"; }; ostraka() { "$EXE" "$@"; }; `+script)
	cmd.Dir = d.dir
	cmd.Env = append(os.Environ(), "EXE="+*exe, "BACKUP="+d.backup,
		"OSTRAKA_ACCESS_KEY="+accessKey, "OSTRAKA_SECRET_KEY="+secretKey, "OSTRAKA_ENDPOINT="+s.url())
	out, err := cmd.CombinedOutput()
	if err != nil {
		d.t.Fatalf("%s: %v\n%s", heading, err, out)
	}
	return string(out)
}

// loseControlPlane deletes the rows with the prefix c from the databases of a cleanly stopped server. It adds a
// write-ahead log that holds one range deletion.
func (d *restoreDrill) loseControlPlane(s *server) {
	for _, dir := range s.dirs {
		entries, err := os.ReadDir(filepath.Join(dir, "meta"))
		d.check(err)
		var number uint64
		for _, e := range entries {
			for _, digits := range strings.FieldsFunc(e.Name(), func(r rune) bool { return r < '0' || r > '9' }) {
				n, _ := strconv.ParseUint(digits, 10, 32)
				number = max(number, n+1)
			}
		}
		order := binary.LittleEndian
		chunk := append(order.AppendUint32(order.AppendUint64([]byte{1}, 1<<40+number<<24), 1), "\x0f\x01c\x01d"...)
		checksum := bits.RotateLeft32(crc32.Checksum(chunk, crc32.MakeTable(crc32.Castagnoli)), 17) + 0xa282ead8
		record := append(order.AppendUint16(order.AppendUint32(nil, checksum), uint16(len(chunk)-1)), chunk...)
		d.check(os.WriteFile(filepath.Join(dir, "meta", fmt.Sprintf("%06d.log", number)), record, 0o600))
	}
}

// fill creates a bucket with objects. If namedKey is set, the bucket has Object Lock and encrypts with that key.
func (d *restoreDrill) fill(c *minio.Client, bucket, namedKey string) {
	d.t.Helper()
	d.check(c.MakeBucket(d.t.Context(), bucket, minio.MakeBucketOptions{ObjectLocking: namedKey != ""}))
	if namedKey != "" {
		d.check(c.SetBucketEncryption(d.t.Context(), bucket, sse.NewConfigurationSSEKMS(namedKey)))
	}
	for i := range 6 {
		_, err := c.PutObject(d.t.Context(), bucket, strconv.Itoa(i), bytes.NewReader(drillBody(i)), int64(len(drillBody(i))), minio.PutObjectOptions{})
		d.check(err)
	}
}

func drillBody(i int) []byte { return newBody(uint64(i), int64(1+i*30_000)).bytes() }

// verify reads the objects that fill has written, and writes another one.
func (d *restoreDrill) verify(c *minio.Client, buckets ...string) {
	d.t.Helper()
	for _, bucket := range buckets {
		for i := range 6 {
			o, err := c.GetObject(d.t.Context(), bucket, strconv.Itoa(i), minio.GetObjectOptions{})
			d.check(err)
			got, err := io.ReadAll(o)
			if err = errors.Join(err, o.Close()); err != nil || !bytes.Equal(got, drillBody(i)) {
				d.t.Fatalf("%s/%d: read %d bytes, %v", bucket, i, len(got), err)
			}
		}
		_, err := c.PutObject(d.t.Context(), bucket, "new", strings.NewReader("x"), 1, minio.PutObjectOptions{})
		d.check(err)
	}
}

func (d *restoreDrill) publish(c *minio.Client, bucket string) {
	d.t.Helper()
	d.fill(c, bucket, "")
	d.check(c.SetBucketPolicy(d.t.Context(), bucket,
		`{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":"*","Action":"s3:GetObject","Resource":"arn:aws:s3:::`+bucket+`/*"}]}`))
}

func (d *restoreDrill) wantAnonymous(s *server, bucket string, want int) {
	d.t.Helper()
	resp, err := s.client.Get(s.url() + "/" + bucket + "/0")
	d.check(err)
	if resp.Body.Close(); resp.StatusCode != want {
		d.t.Errorf("anonymous read from %s: got %d, want %d", bucket, resp.StatusCode, want)
	}
}

func (d *restoreDrill) wantLocked(c *minio.Client, bucket string) {
	d.t.Helper()
	lock, _, _, _, err := c.GetObjectLockConfig(d.t.Context(), bucket)
	d.check(err)
	if v, err := c.GetBucketVersioning(d.t.Context(), bucket); lock != "Enabled" || !v.Enabled() {
		d.t.Errorf("%s has Object Lock %q and versioning %+v (%v), want both enabled", bucket, lock, v, err)
	}
}

func TestRestoreRunbookOnASingleServer(t *testing.T) {
	t.Parallel()
	d := newRestoreDrill(t)
	s := start(t, 4, append(d.flags(), "--profile", "2+1", "--open-buckets")...)
	root, early := s.clientOf(rootPair), s.clientOf(s.tenant("early").keys())
	s.declareLake(t, lakeState, lakeSecret)
	s.lakeClient(t, "ENGINEER").want(200, createDB, createLakeTable("t", "db/t"))
	s.adminExit(0, "keys", "named", "create", "payroll")
	d.fill(early, "early", "")
	d.publish(root, "public")
	d.publish(root, "revoked")
	s.waitHealthy(2 * time.Minute)
	s.stop(time.Minute)
	d.takeNewestBackup()

	d.check(errors.Join(os.RemoveAll(s.dirs[3]), os.Mkdir(s.dirs[3], 0o700)))
	s.start()
	s.adminExit(0, "drive", "replace", s.dirs[3], "--force", "--wait")
	active := s.master("rotate", "--master").InUse
	s.adminExit(0, "keys", "named", "rotate", "payroll")
	d.fill(root, "locked", "payroll")
	d.fill(s.clientOf(s.tenant("late").keys()), "late", "")
	d.check(root.SetBucketPolicy(t.Context(), "revoked", ""))
	restore := func(heading string) {
		t.Helper()
		d.follow(s, heading)
		s.start()
		d.verify(root, "public", "revoked", "locked")
		d.wantLocked(root, "locked")
		d.wantAnonymous(s, "revoked", http.StatusForbidden)
		if got := s.master("list").InUse; got != active {
			t.Errorf("%s: master key %s is active, want %s", heading, got, active)
		}
	}
	s.stop(time.Minute)
	d.loseControlPlane(s)
	rescue := t.TempDir()
	lines, _ := salvage(t, 0, append([]string{"--to", rescue, "--bucket", "locked", "--prefix", "5"}, s.dirs...)...)
	if len(lines) != 1 || !bytes.Equal(readSalvaged(t, rescue, lines[0]), drillBody(5)) {
		t.Errorf("salvage without a control plane: got %+v, want the decrypted object", lines)
	}

	restore("Restoring a lost control plane")
	d.verify(early, "early")
	d.wantAnonymous(s, "public", http.StatusOK)
	s.lakeClient(t, "ENGINEER").want(200, "GET namespaces/db/tables/t")
	wantText(t, s.adminExit(0, "info"), "paused in 3 of the buckets")
	if _, stderr, err := s.ostraka("admin", "import", "open", "revoked"); err == nil || !strings.Contains(stderr, "paused resume --open") {
		t.Errorf("import open of a bucket that the restore closed: %v, %s; want a refusal that names paused resume", err, stderr)
	}
	if _, stderr, err := s.ostraka("admin", "paused", "resume", "revoked"); err == nil || !strings.Contains(stderr, "--open") {
		t.Errorf("resuming a private bucket: got %v and %q, want a request for --open", err, stderr)
	}
	d.check(root.SetBucketPolicy(t.Context(), "revoked", ""))
	wantText(t, d.follow(s, "Resuming paused buckets"), "no bucket is paused")
	s.stop(time.Minute)
	d.takeNewestBackup()

	d.loseControlPlane(s)
	restore("Restoring without a backup")
	d.wantAnonymous(s, "public", http.StatusForbidden)
	out, _, err := s.ostraka("admin", "account", "key", "late")
	d.check(err)
	d.verify(s.clientOf(parsePair(t, out)), "late")
	d.fill(root, "between", "")
	s.stop(time.Minute)

	restore("Repeating a restore")
	d.follow(s, "Resuming paused buckets")
	d.verify(root, "between")
	d.verify(early, "early")
	d.wantAnonymous(s, "public", http.StatusOK)
	s.lakeClient(t, "ENGINEER").want(200, "GET namespaces/db/tables/t", createLakeTable("u", "db/u"))
	replaced, err := filepath.Glob(filepath.Join(s.dirs[0], "control-plane.*"))
	if len(replaced) != 1 {
		t.Fatalf("got the files %q (%v), want only the replaced control plane", replaced, err)
	}
	s.adminExit(0, "restore", "--dry-run", replaced[0])
	wantText(t, s.adminExit(2, "restore", d.backup), "--identity")
	s.kill()

	fresh := start(t, 1, "--buckets", "locked:public,lake", "--open-buckets", "--encrypt-buckets")
	put(t, fresh.s3(), "lake", "in-use", []byte("x"))
	wantText(t, d.follow(fresh, "Restoring users, keys and settings"), `bucket "lake": it already has other settings`)
	d.wantLocked(fresh.clientOf(rootPair), "locked")
}

func TestRestoreRunbookInACluster(t *testing.T) {
	t.Parallel()
	d := newRestoreDrill(t)
	all := formCluster(t)
	first, last := all[0], all[2]
	gateway := newMember(t, "gateway", 0, first, "z1", "--shutdown-delay", "0s")
	for _, m := range all {
		m.args = append(m.args, d.flags()...)
	}
	stop := func(members ...*member) {
		for _, m := range members {
			m.stop(time.Minute)
		}
	}
	first.complete(3)
	tenant := first.tenant("tenant").keys()
	d.fill(first.clientOf(tenant), "tenant", "")
	d.backup = first.backup()
	active := first.master("rotate", "--master").InUse
	poll(t, time.Minute, 100*time.Millisecond, "the last node to store the new master key", func() error {
		raw, err := os.ReadFile(filepath.Join(last.dirs[0], "master-keys"))
		if want, _ := os.ReadFile(filepath.Join(first.dirs[0], "master-keys")); err == nil && !bytes.Equal(raw, want) {
			err = errors.New("the key files differ")
		}
		return err
	})
	last.adminExit(0, "keys", "named", "create", "payroll")
	d.fill(last.minio(), "locked", "payroll")
	// The first node gets this file back later, as if it had been offline from now on.
	outdated, err := os.ReadFile(filepath.Join(first.dirs[0], "ostraka.recovery"))
	d.check(err)
	d.fill(last.minio(), "newest", "")
	verify := func() {
		t.Helper()
		for _, m := range all {
			m.waitReady()
			m.complete(3)
		}
		gateway.start()
		gateway.complete(4)
		wantText(t, d.follow(gateway.server, "Resuming paused buckets"), "no bucket is paused")
		d.verify(gateway.minio(), "locked", "newest")
		d.verify(gateway.clientOf(tenant), "tenant")
		d.wantLocked(gateway.minio(), "locked")
		if got := last.master("list").InUse; got != active {
			t.Errorf("master key %s is active, want %s", got, active)
		}
		stop(gateway)
		last.complete(3)
	}
	lose := func() {
		stop(all...)
		for _, m := range all {
			d.loseControlPlane(m.server)
		}
		for _, dir := range first.dirs {
			d.check(os.WriteFile(filepath.Join(dir, "ostraka.recovery"), outdated, 0o600))
		}
	}
	startWith := func(m *member, others ...*member) {
		m.log = nil
		m.launch()
		poll(t, time.Minute, 50*time.Millisecond, "the restore", func() error {
			if !strings.Contains(m.log.String(), "the control plane was restored;") {
				return errors.New(m.log.tail())
			}
			return nil
		})
		for _, other := range others {
			other.launch()
		}
	}

	// The operator omits the other nodes' files, so a node with a newer one refuses to serve. Only one
	// such node starts, because its exit can cost the quorum that another would need to get that far.
	lose()
	d.follow(first.server, "Restoring a lost control plane")
	startWith(first, last)
	wantText(t, last.ends(), "restore --replace")
	stop(first)
	d.follow(last.server, "Repeating a restore")
	startWith(last, first, all[1])
	verify()

	lose()
	d.takeNewestBackup()
	for i, m := range all[1:] {
		d.check(os.Link(filepath.Join(m.dirs[0], "ostraka.recovery"), filepath.Join(d.dir, fmt.Sprintf("node%d.recovery", i+2))))
	}
	d.follow(first.server, "Restoring a cluster")
	startWith(first, all[1:]...)
	verify()

	stop(all...) // This time, the other nodes still have the voters of the replaced control plane.
	d.follow(last.server, "Repeating a restore")
	startWith(last, first, all[1])
	verify()
}
