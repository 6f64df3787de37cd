package server

import (
	"errors"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/migration/miniovolume/volumetest"
)

func TestConversionIncludesTheChangesOfARunningMinIO(t *testing.T) {
	t.Parallel()
	for name, env := range map[string]string{"copy": "", "move": moveOption} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dirs := volumetest.Extract(t, "2025-01-1")
			dir := dirs[0]
			want := volumetest.Recorded(t, dirs).Buckets
			plain := want["plain"].Keys
			for _, key := range []string{"blocks", "compressed", "multipart"} { // This saves time.
				mustSucceed(t, os.RemoveAll(dir+"/plain/"+key))
				for listed := range plain {
					if listed == key || strings.HasPrefix(listed, key+"/") {
						delete(plain, listed)
					}
				}
			}
			mustSucceed(t, os.Chtimes(dir+"/.minio.sys/tmp", time.Time{}, time.Now().Add(time.Hour)))
			before := objectFiles(t, dir)

			var probe, change sync.Once
			s, err := startMoving(t.Context(), t, dirs, env, func(message string) {
				switch {
				case message == "copying MinIO's objects", strings.HasPrefix(message, "waiting to confirm that MinIO has stopped"):
					probe.Do(func() { mustSucceed(t, touchMinIO(dir)) })
				case strings.HasPrefix(message, "MinIO is running on the volume"):
					change.Do(func() {
						if got := objectFiles(t, dir); !slices.Equal(got, before) {
							t.Errorf("the running MinIO has %d of its %d files", len(got), len(before))
						}
						err := errors.Join(
							os.CopyFS(dir+"/plain/added", os.DirFS(dir+"/plain/inline")),
							os.Rename(dir+"/plain/a0/xl.meta", dir+"/plain/inline/xl.meta"),
							os.RemoveAll(dir+"/public"),
							os.RemoveAll(dir+"/.minio.sys/buckets/plain"), // This removes the quota.
							os.RemoveAll(dir+"/.minio.sys/buckets/public"),
							os.RemoveAll(dir+"/.minio.sys/config/iam/users/bob"),
							touchMinIO(dir))
						if err != nil {
							t.Error(err)
						}
					})
				}
			})
			mustSucceed(t, err)

			plain["added"] = plain["inline"]
			plain["inline"] = plain["a0"]
			delete(plain, "a0")
			delete(want, "public")
			wantServedAsRecorded(t, s, want)
			if b, _ := s.stack.control.Bucket("plain"); b.Config.Quota().Bytes != 0 {
				t.Errorf("the removed quota is still %+v", b.Config.Quota())
			}
			if _, err := s.stack.iam.Users.Get(s.stack.iam.Operator().ID, "bob"); !errs.Is(err, errs.NotFound) {
				t.Errorf("looking up the deleted user: %v", err)
			}
		})
	}
}
