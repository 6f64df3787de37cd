package integration

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	s3types "github.com/aws/aws-sdk-go-v2/service/s3/types"
)

// replayImageDir contains small images whose control plane logs have commands that later releases
// apply differently. Each is named RELEASE-SCENARIO, after the release that wrote it last.
const replayImageDir = imageDir + "/replay"

func TestImagesWithOldCommandsOpen(t *testing.T) {
	t.Parallel()
	names, err := filepath.Glob(replayImageDir + "/*.tar.gz")
	if err != nil || len(names) == 0 {
		t.Fatalf("images: %q, %v", names, err)
	}
	for _, name := range names {
		t.Run(filepath.Base(name), func(t *testing.T) {
			t.Parallel()
			ctx := t.Context()
			im, dir := openImage(t, name)
			all := im.processes(t, dir, "--unsafe-test-grace=1s")
			first := all[0].server

			running := all
			if im.DeadNode {
				running = all[:len(all)-1]
			}
			c := startDegraded(t, running)
			im.compare(t, ctx, c, "as it was")
			im.goesOn(t, ctx, c)
			if im.DeadNode {
				startAll(t, all[len(running):])
			}

			im.finishOpenWork(t, first)
			im.finalizeAndWrite(t, ctx, first, c)
			for _, m := range all {
				m.stop(time.Minute)
			}
			c = startAll(t, all)
			checkLaterBucket(t, ctx, c)
			im.compare(t, ctx, c, "started again")
		})
	}
}

// startDegraded is like startAll for a store that exists, and accepts missing nodes and drives.
func startDegraded(t *testing.T, all []*member) *s3.Client {
	t.Helper()
	for _, m := range all {
		m.launch()
	}
	for _, m := range all {
		m.waitReady()
	}
	return newAWSStore(t, all[0].server, "").c
}

// finishOpenWork checks that the image's plan and replacement are still open, and lets them finish.
func (im *image) finishOpenWork(t *testing.T, s *server) {
	t.Helper()
	hasPlan := s.planCounts() != nil
	hasReplacement := s.isReplacing()
	if hasPlan != im.OpenPlan || hasReplacement != im.OpenReplacement {
		t.Fatalf("open plan: %t, want %t; open replacement: %t, want %t",
			hasPlan, im.OpenPlan, hasReplacement, im.OpenReplacement)
	}

	s.adminExit(0, "heal", "limit", "off")
	s.adminExit(0, "heal", "resume")
	awaitCondition(t, "the open work to finish", func() bool { return s.planCounts() == nil && !s.isReplacing() })
}

// isReplacing reports whether a drive replacement is in progress.
func (s *server) isReplacing() bool {
	s.t.Helper()
	var info struct{ Replacements int }
	if err := json.Unmarshal([]byte(s.adminExit(0, "info", "--json")), &info); err != nil {
		s.t.Fatal(err)
	}
	return info.Replacements > 0
}

// TestAReplayImageIsMade creates the images of the subtests that -run selects. Pass the version of
// the -ostraka binary as -make-image.
func TestAReplayImageIsMade(t *testing.T) {
	if *makeImage == "" {
		t.Skip("runs only with -make-image, because existing images are never recreated")
	}
	build, _, err := newServer(t, 0).ostraka("--version")
	if err != nil {
		t.Fatal(err)
	}

	// A scenario returns the store's description, its directory and its running processes.
	scenarios := map[string]func(*testing.T) (*image, string, []*member){
		"replacement": writeOpenReplacement,
		"plan":        writeOpenPlan,
		"dead-node":   writeWithDeadNode,
		"finalized":   writeAfterFinalizing,
	}
	for name, write := range scenarios {
		t.Run(name, func(t *testing.T) {
			im, dir, running := write(t)
			shown, err := look(t.Context(), newAWSStore(t, running[0].server, "").c)
			if err != nil {
				t.Fatal(err)
			}
			im.Build = strings.TrimSpace(build)
			im.Shown = shown

			for _, m := range running {
				m.kill()
			}
			if err := os.MkdirAll(replayImageDir, 0o755); err != nil {
				t.Fatal(err)
			}
			im.save(t, filepath.Join(replayImageDir, *makeImage+"-"+name), dir)
		})
	}
}

// createStore starts the image's processes on empty drives, and stores a recreated bucket.
func (im *image) createStore(t *testing.T) (dir string, all []*member) {
	t.Helper()
	dir = t.TempDir()
	for _, n := range im.Nodes {
		for _, d := range n.Drives {
			if err := os.Mkdir(filepath.Join(dir, d), 0o755); err != nil {
				t.Fatal(err)
			}
		}
	}

	all = im.processes(t, dir)
	recreateBucket(t, t.Context(), startAll(t, all), "recreated")
	return dir, all
}

// recreateBucket creates a bucket, changes its settings, deletes it, and creates it again with
// objects. Since cluster version 5, each of these settings starts an epoch, and the deletion's
// commands name the epoch that they expect.
func recreateBucket(t *testing.T, ctx context.Context, c *s3.Client, bucket string) {
	t.Helper()
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	must(c.CreateBucket(ctx, &s3.CreateBucketInput{Bucket: &bucket}))
	must(c.PutBucketVersioning(ctx, &s3.PutBucketVersioningInput{
		Bucket:                  &bucket,
		VersioningConfiguration: &s3types.VersioningConfiguration{Status: s3types.BucketVersioningStatusEnabled},
	}))
	must(c.PutObjectLockConfiguration(ctx, &s3.PutObjectLockConfigurationInput{
		Bucket:                  &bucket,
		ObjectLockConfiguration: &s3types.ObjectLockConfiguration{ObjectLockEnabled: s3types.ObjectLockEnabledEnabled},
	}))
	must(c.DeleteBucket(ctx, &s3.DeleteBucketInput{Bucket: aws.String(bucket)}))

	must(c.CreateBucket(ctx, &s3.CreateBucketInput{Bucket: &bucket}))
	for i := range 24 {
		key := fmt.Sprintf("key-%02d", i)
		must(nil, (&awsStore{c, bucket}).put(ctx, key, []byte(strings.Repeat(key, 50_000))))
	}
}

// replaceDrive empties the member's drive with the given index, and starts to replace it.
func replaceDrive(t *testing.T, m *member, index int) {
	t.Helper()
	m.stop(time.Minute)
	if err := errors.Join(os.RemoveAll(m.dirs[index]), os.Mkdir(m.dirs[index], 0o755)); err != nil {
		t.Fatal(err)
	}
	m.start()
	m.adminExit(0, "drive", "replace", m.dirs[index], "--old", fmt.Sprint(index+1), "--no-wait", "--yes", "--force")
}

// writeOpenReplacement leaves a standalone server in the middle of a drive replacement.
func writeOpenReplacement(t *testing.T) (*image, string, []*member) {
	im := &image{
		Nodes:           []imageNode{{Role: "server", Drives: []string{"d1", "d2", "d3", "d4"}}},
		OpenReplacement: true,
	}
	dir, all := im.createStore(t)
	m := all[0]
	m.adminExit(0, "heal", "limit", "64KiB")
	replaceDrive(t, m, 3)
	m.waitOnline(4)
	m.adminExit(0, "heal", "pause")
	return im, dir, all
}

// writeOpenPlan leaves a drain open whose destination was force-removed after moves had started.
// Since cluster version 6, such moves can return to their source.
func writeOpenPlan(t *testing.T) (*image, string, []*member) {
	im := &image{
		Nodes:    []imageNode{{Role: "server", Zone: "a", Drives: []string{"d1", "d2", "d3", "d4", "d5", "d6", "d7"}}},
		OpenPlan: true,
	}
	dir, all := im.createStore(t)
	m := all[0]
	m.adminExit(0, "heal", "limit", "64KiB")
	m.adminExit(0, "drive", "drain", "1", "--yes")
	awaitCondition(t, "the moves to start", func() bool { return m.planCounts().Moving > 0 })
	m.adminExit(0, "heal", "pause")
	m.stop(time.Minute)

	if err := os.RemoveAll(m.dirs[6]); err != nil {
		t.Fatal(err)
	}
	im.Nodes[0].Drives = im.Nodes[0].Drives[:6]
	all = im.processes(t, dir)
	m = all[0]
	m.start()
	poll(t, time.Minute, 200*time.Millisecond, "the forced removal", func() error {
		if out, stderr, err := m.ostraka("admin", "drive", "drain", "7", "--dead", "--yes"); err != nil {
			return fmt.Errorf("%w: %s%s", err, out, stderr)
		}
		return nil
	})
	return im, dir, all
}

// writeWithDeadNode kills one of three nodes, and recreates another bucket without it.
func writeWithDeadNode(t *testing.T) (*image, string, []*member) {
	im := &image{DeadNode: true}
	for i := 1; i <= 3; i++ {
		node := imageNode{Role: "server", Zone: fmt.Sprint("z", i), Drives: []string{fmt.Sprintf("n%dd1", i)}}
		im.Nodes = append(im.Nodes, node)
	}
	dir, all := im.createStore(t)
	all[0].threeVoters(all[1:]...)
	all[2].kill()

	c := newAWSStore(t, all[0].server, "").c
	poll(t, time.Minute, 200*time.Millisecond, "a change without the node", func() error {
		_, err := c.CreateBucket(t.Context(), &s3.CreateBucketInput{Bucket: aws.String("missed")})
		return err
	})
	recreateBucket(t, t.Context(), c, "recreated-without-node")
	return im, dir, all[:2]
}

// writeAfterFinalizing upgrades the store of release 0.3.0 that has an open replacement. It then
// recreates another bucket, and leaves a drain of the standalone server open.
func writeAfterFinalizing(t *testing.T) (*image, string, []*member) {
	im, dir := openImage(t, replayImageDir+"/0.3.0-replacement.tar.gz")
	all := im.processes(t, dir, "--unsafe-test-grace=1s")
	m := all[0]
	c := startDegraded(t, all)
	m.adminExit(0, "cluster", "finalize")
	im.finishOpenWork(t, m.server)
	recreateBucket(t, t.Context(), c, "recreated-after-finalizing")
	m.stop(time.Minute)

	if err := os.Mkdir(filepath.Join(dir, "d5"), 0o755); err != nil {
		t.Fatal(err)
	}
	im.Nodes[0].Drives = append(im.Nodes[0].Drives, "d5")
	im.OpenReplacement = false
	im.OpenPlan = true
	all = im.processes(t, dir)
	m = all[0]
	m.start()
	m.adminExit(0, "heal", "limit", "64KiB")
	m.adminExit(0, "drive", "add", m.dirs[4])
	m.adminExit(0, "drive", "drain", "1", "--yes")
	awaitCondition(t, "the moves to start", func() bool { return m.planCounts().Moving > 0 })
	m.adminExit(0, "heal", "pause")
	return im, dir, all
}
