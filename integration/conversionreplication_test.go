package integration

import (
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
)

// doctorOfMinIOMode returns the output of the doctor, for a server from inMinIOMode.
func (s *server) doctorOfMinIOMode() string {
	cmd := exec.CommandContext(s.t.Context(), *exe, "doctor")
	cmd.Env = append(os.Environ(), "OSTRAKA_ACCESS_KEY="+volumeUser, "OSTRAKA_SECRET_KEY="+volumePassword, "OSTRAKA_ENDPOINT="+s.url())
	out, _ := cmd.CombinedOutput() // It exits with 1 for a finding.
	return string(out)
}

// replicateWithMinIO makes a MinIO server replicate the bucket "photos" to another one, and waits until
// a first object has arrived. The key "expired" is in both buckets, but only the source has a delete
// marker for it, which no rule has covered.
func replicateWithMinIO(t *testing.T, mc *mcProgram, from importClient, backup *realMinIO) (to importClient) {
	to = minioSite(t, backup).importClient
	from.bucket("photos", true, false)
	to.bucket("photos", true, false)
	mc.run("replicate", "add", "s/photos", "--id", "backup", "--replicate", "existing-objects",
		"--remote-bucket", "http://"+minioRootUser+":"+minioRootPassword+"@"+backup.addr+"/photos")
	keys := []string{"expired", "removed", "sent", "tagged"}
	for _, key := range keys {
		from.put("photos", key, "first")
	}
	poll(t, time.Minute, 100*time.Millisecond, "MinIO's replication", func() error {
		for _, key := range keys {
			info, err := from.StatObject(t.Context(), "photos", key, minio.StatObjectOptions{})
			if err != nil || info.ReplicationStatus != "COMPLETED" {
				return fmt.Errorf("%s has the status %q: %v", key, info.ReplicationStatus, err)
			}
		}
		return nil
	})
	from.remove("photos", "expired", "")
	// With existing-objects, MinIO would queue that delete marker at its next scan or listing.
	mc.run("replicate", "update", "s/photos", "--id", "backup", "--replicate", "delete,delete-marker")
	return to
}

func TestConversionContinuesTheReplicationOfMinIO(t *testing.T) {
	t.Parallel()
	s := inMinIOMode(t, 1)
	old := s.startMinIOInstead(t)
	backup := startMinIO(t)
	from := newImportClient(t, old.addr, volumeUser, volumePassword)
	to := replicateWithMinIO(t, newMC(t, old.addr, volumeUser, volumePassword), from, backup)
	before := to.contents("photos", true, true)

	backup.kill()
	from.put("photos", "pending", "unsent")
	from.put("photos", "parts", string(newBody(2, 5<<20+9).bytes()), minio.PutObjectOptions{PartSize: 5 << 20})
	from.put("photos", "sent", "second")
	from.remove("photos", "removed", "")
	from.tag("photos", "tagged", "", map[string]string{"color": "red"})
	old.kill()
	backdateMinIO(t, s.dirs...)
	backup.start()

	s.start()
	converted := s.asMinIORoot()
	converted.put("photos", "new", "after the conversion")
	s.kill()
	s.start()
	wantText(t, s.doctorOfMinIOMode(), "REPLICATION_NOT_STARTED (error)", "ostraka admin paused resume photos",
		"PROTECTION_NOT_CONVERTED", "deletions of versions", "ostraka admin import acknowledge photos")
	if got := to.contents("photos", true, true); !slices.Equal(got, before) {
		t.Fatalf("the paused rule has changed the backup from %q to %q", before, got)
	}

	s.rootAdmin(0, "paused", "resume", "photos")
	s.rootAdmin(0, "replication", "wait", "photos")
	want := slices.DeleteFunc(converted.contents("photos", true, true), func(line string) bool { return line == "expired is deleted" })
	if got := to.contents("photos", true, true); !slices.Equal(got, want) {
		t.Errorf("the backup has %q, want %q", got, want)
	}
	// The comparison reports the delete marker that MinIO had not replicated either.
	for v := range converted.ListObjectsIter(t.Context(), "photos", minio.ListObjectsOptions{Prefix: "expired", WithVersions: true}) {
		if v.IsDeleteMarker {
			converted.remove("photos", v.Key, v.VersionID)
		}
	}
	name := regexp.MustCompile(`minio-[\w-]+-[0-9a-f]{8}`).FindString(s.rootAdmin(0, "remote", "list"))
	s.rootAdmin(0, "compare", name+"/photos", "photos", "--data")

	wantText(t, s.doctorOfMinIOMode(), "PROTECTION_NOT_CONVERTED")
	wantText(t, s.rootAdmin(0, "import", "acknowledge", "photos"), "deletions of versions")
	if out := s.doctorOfMinIOMode(); strings.Contains(out, "_NOT_STARTED") || strings.Contains(out, "_NOT_CONVERTED") {
		t.Errorf("the findings remain:\n%s", out)
	}
}

func TestImportContinuesTheReplicationOfMinIOAfterFinish(t *testing.T) {
	t.Parallel()
	old := startMinIO(t)
	backup := startMinIO(t)
	source := minioSite(t, old)
	to := replicateWithMinIO(t, old.mc(), source.importClient, backup)
	backup.kill()
	source.put("photos", "pending", "unsent")
	source.remove("photos", "removed", "")

	s := start(t, 1)
	here := ostrakaSite(t, s)
	here.connect(source, source.url)
	wantText(t, s.adminExit(0, "import", "start", "far", "--dry-run"), "needs a secret key")
	s.adminExit(0, "import", "start", "far", "--wait")
	if out, stderr, err := s.ostraka("admin", "paused", "resume", "photos"); err == nil || !strings.Contains(stderr, "import finish") {
		t.Fatalf("resuming before the finish: %v\n%s%s", err, out, stderr)
	}
	wantText(t, s.adminExit(0, "paused", "resume", "--all"), "photos")
	s.adminExit(0, "import", "finish", "far", "--yes")
	old.kill()
	backup.start()

	out, _, _ := s.ostraka("doctor")
	wantText(t, out, "REPLICATION_NOT_STARTED (error)", "PROTECTION_NOT_CONVERTED", "needs a secret key")
	name := regexp.MustCompile(`minio-[\w-]+-[0-9a-f]{8}`).FindString(out)
	s.adminExit(0, "remote", "set", name, backup.url(), "--credentials-file", credentialsFile(t, minioRootUser, minioRootPassword))
	here.put("photos", "new", "after the import")
	s.adminExit(0, "paused", "resume", "photos")
	here.awaitReplication("photos")
	want := slices.DeleteFunc(here.contents("photos", true, true), func(line string) bool { return line == "expired is deleted" })
	if got := to.contents("photos", true, true); !slices.Equal(got, want) {
		t.Errorf("the backup has %q, want %q", got, want)
	}
}
