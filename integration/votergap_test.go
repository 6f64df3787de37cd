package integration

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
)

// A drive that missed many control plane changes receives a Raft snapshot when it returns. Its
// voter must still count after a restart, so that buckets can be created when any other drive is
// lost.
func TestDrivesThatWereSentASnapshotVoteAfterARestart(t *testing.T) {
	t.Parallel()
	s := newServer(t, 3, "--log-level", "debug")
	// Use an environment variable, so that a build without this setting only warns. The test then
	// takes a few minutes.
	s.env = append(s.env, "OSTRAKA_UNSAFE_TESTING=yes", "OSTRAKA_UNSAFE_TEST_SNAPSHOT_AFTER=32")
	s.start()
	c, err := minio.New(s.addr, &minio.Options{Creds: credentials.NewStaticV4(accessKey, secretKey, ""), Region: region})
	if err != nil {
		t.Fatal(err)
	}
	count := func(what string) int { return strings.Count(s.log.String(), what) }
	made := 0
	bucket := func() error {
		made++
		return c.MakeBucket(t.Context(), fmt.Sprintf("bucket-%d", made), minio.MakeBucketOptions{})
	}
	for away := range 2 { // Two of the three voters get a gap in turn.
		s.takeDrive(away)
		poll(t, time.Minute, 10*time.Millisecond, "the drive to be reported offline", func() error {
			n, err := s.metric("ostraka_drive_state", `state="absent"`)
			if err == nil && n != 1 {
				err = errors.New("no drive is absent")
			}
			return err
		})
		s.log.Reset()
		before := made
		poll(t, 5*time.Minute, 10*time.Millisecond, "the control plane's log to be truncated", func() error {
			if made-before < 1100 { // enough entries for any build to compact its log
				if err := bucket(); err != nil {
					return err
				}
			}
			// voters that compacted their log; one of the two online voters is the leader
			cut := map[string]bool{}
			for line := range strings.Lines(s.log.String()) {
				if strings.Contains(line, "snapshot complete up to") {
					cut[line[strings.LastIndex(line, "voter="):]] = true
				}
			}
			if len(cut) < 2 {
				return fmt.Errorf("%d buckets were created, and %d voters truncated their logs", made-before, len(cut))
			}
			return nil
		})
		s.returnDrive(away)
		poll(t, time.Minute, 10*time.Millisecond, "the drive to be sent a snapshot", func() error {
			if count("Installed remote snapshot") == 0 {
				return errors.New("it was not")
			}
			return bucket()
		})
	}
	s.stop(30 * time.Second)
	s.takeDrive(2) // the drive that was never offline
	s.start()
	poll(t, time.Minute, 100*time.Millisecond, "the two drives that were offline to commit a new bucket", bucket)
}
