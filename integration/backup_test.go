package integration

import (
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
)

// copyDrives copies the drives of stopped members, as docs/operations/backup.md describes.
func copyDrives(t *testing.T, all []*member, from, to func(dir string) string) {
	t.Helper()
	for _, m := range all {
		for _, dir := range m.dirs {
			if err := os.RemoveAll(to(dir)); err != nil {
				t.Fatal(err)
			}
			if out, err := exec.CommandContext(t.Context(), "cp", "-a", from(dir), to(dir)).CombinedOutput(); err != nil {
				t.Fatalf("cp: %v\n%s", err, out)
			}
		}
	}
}

// Copies of all drives, taken while all nodes were stopped, restore the cluster to that point in
// time.
func TestAClusterIsRestoredFromCopiesOfAllItsDrives(t *testing.T) {
	t.Parallel()
	all := formCluster(t)
	small, large := randomBody(1, 20_000), randomBody(2, 3_000_000)
	all[0].makeBucket("kept")
	all[0].put("kept", "small", small)
	all[1].put("kept", "large", large)
	stop := func() {
		for _, m := range all {
			m.stop(30 * time.Second)
		}
	}
	start := func() {
		for _, m := range all {
			m.onlyDrives()
			m.launch()
		}
		for _, m := range all {
			m.complete(3)
		}
	}
	here := func(dir string) string { return dir }
	backup := func(dir string) string { return dir + ".backup" }
	stop()
	copyDrives(t, all, here, backup)
	start()

	all[2].put("kept", "small", large)
	if err := all[0].minio().RemoveObject(t.Context(), "kept", "large", minio.RemoveObjectOptions{}); err != nil {
		t.Fatal(err)
	}
	all[1].makeBucket("made-since")
	stop()
	copyDrives(t, all, backup, here)
	start()
	for _, m := range all {
		m.get("kept", "small", small)
		m.get("kept", "large", large)
	}
	if ok, err := all[0].minio().BucketExists(t.Context(), "made-since"); err != nil || ok {
		t.Errorf("a bucket created after the backup exists: %v, %v; want false", ok, err)
	}
	all[2].makeBucket("made-after")
	all[2].put("made-after", "k", large)
}
