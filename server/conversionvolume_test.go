package server

import (
	"bytes"
	"errors"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/feature/remote"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/migration/miniovolume/volumetest"
)

// conversionLog collects the log of a server.
type conversionLog struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (l *conversionLog) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

// convertVolume starts a server on MinIO's drives, and returns it with the log of its start.
func convertVolume(t *testing.T, dirs []string, env string) (*Server, string, error) {
	t.Helper()
	cfg, _, err := config.Load(config.Sources{Args: dirs, Inspect: InspectDrives,
		Environ: strings.Fields("OSTRAKA_ADDRESS=127.0.0.1:0 OSTRAKA_CONSOLE_ADDRESS=off OSTRAKA_SHUTDOWN_DELAY=0s " +
			"MINIO_ROOT_USER=" + volumetest.RootUser + " MINIO_ROOT_PASSWORD=" + volumetest.RootPassword + " " + env)})
	mustSucceed(t, err)
	log := new(conversionLog)
	s, err := NewSettings(cfg, new(slog.LevelVar), slog.New(slog.NewTextHandler(log, nil))).Start(t.Context(), Process{})
	if err == nil {
		t.Cleanup(func() { mustSucceed(t, s.Close()) })
	}
	log.mu.Lock()
	defer log.mu.Unlock()
	return s, log.text.String(), err
}

func convertedClient(t *testing.T, s *Server, key, secret string) *remote.Client {
	t.Helper()
	c, err := remote.NewClient(remote.Config{URL: "http://" + s.Address().String(), Region: "us-east-1", Credentials: auth.Credentials{AccessKeyID: key, Secret: secret}})
	mustSucceed(t, err)
	t.Cleanup(c.Close)
	return c
}

// wantServedAsRecorded compares a server's objects with MinIO's responses.
func wantServedAsRecorded(t *testing.T, s *Server, recorded map[string]*volumetest.Bucket) {
	t.Helper()
	got := volumetest.Read(t, convertedClient(t, s, volumetest.RootUser, volumetest.RootPassword))
	for name, b := range recorded {
		for key, versions := range b.Keys {
			for i, v := range versions {
				for n := range v.Parts { // Without a checksum, S3 does not reveal gaps between part numbers.
					v.Parts[n].Number = n + 1
				}
				if served := got[name].Keys[key]; i < len(served) && served[i].Attributes != nil && v.Attributes != nil && v.Attributes.Checksum == nil {
					served[i].Attributes.Checksum = nil // An import adds one.
				}
			}
		}
	}
	volumetest.Compare(t, got, recorded)
}

func TestConvertedVolumesServeWhatMinIOServed(t *testing.T) {
	t.Parallel()
	for _, name := range volumetest.Complete() {
		t.Run(name, func(t *testing.T) {
			dirs, env := volumetest.Extract(t, name), ""
			recorded := volumetest.Recorded(t, dirs).Buckets
			switch name {
			case "2026-02-4": // This release answers with a wrong checksum for the copy of a compressed object.
				keys := recorded["plain"].Keys
				keys["compressed/copy.log"][0].Attributes.Checksum.Value = []byte("\x03\xcc\x9f\xe0\x7f\x8a\xb6\x04")
				keys["compressed/copied.log"][0].Attributes.Checksum.Value = []byte("\x70\x56\x0e\x12\x53\xd8\xbc\x34")
			case "2025-01-4": // One drive is lost, and another has missed the deletion of an object and a user.
				mustSucceed(t, errors.Join(os.RemoveAll(dirs[3]), os.Mkdir(dirs[3], 0o700),
					os.CopyFS(dirs[0]+"/plain/deleted", os.DirFS(dirs[0]+"/plain/inline")),
					os.CopyFS(dirs[0]+"/.minio.sys/config/iam/users/removed", os.DirFS(dirs[0]+"/.minio.sys/config/iam/users/alice"))))
				env = "OSTRAKA_CONVERT_FORMAT_DRIVE=" + dirs[3]
			case "2023-08-4": // All metadata and parts of one drive have a flipped bit.
				mustSucceed(t, filepath.WalkDir(dirs[1], func(path string, e os.DirEntry, err error) error {
					if data, _ := os.ReadFile(path); len(data) > 0 && e.Name() != "format.json" {
						data[len(data)/2] ^= 1
						return os.WriteFile(path, data, 0o600)
					}
					return err
				}))
			}
			s, log, err := convertVolume(t, dirs, env)
			mustSucceed(t, err)
			wantServedAsRecorded(t, s, recorded)
			if strings.Contains(log, "reading them twice") || strings.Contains(log, "not a digest") {
				t.Errorf("not all objects were verified by their ETag:\n%s", log)
			}
			if _, err := s.stack.iam.Users.Get(s.stack.iam.Operator().ID, "removed"); !errs.Is(err, errs.NotFound) {
				t.Errorf("looking up the deleted user: %v", err)
			}
			for access, want := range map[string]bool{
				"alice plain/dir/file": true, "bob plain/inline": true, "bob plain/dir/file": false, "bob versions/history": true, "bob locked/free": false,
				"carol versions/history": false, "alice-inherits locked/free": true, "alice-limited plain/inline": true, "alice-limited locked/free": false,
				"alice-edited versions/history": true, "alice-edited plain/inline": false, "alice-disabled plain/inline": false, "root-service locked/free": true,
			} {
				key, path, _ := strings.Cut(access, " ")
				secret := key + "-password"
				if strings.Contains(key, "-") {
					secret = key + "-secret"
				}
				r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+s.Address().String()+"/"+path, nil)
				mustSucceed(t, err)
				r.Close = true
				mustSucceed(t, auth.SignRequest(r, auth.Credentials{AccessKeyID: key, Secret: secret}, "us-east-1", "s3", "", time.Now()))
				response, err := http.DefaultClient.Do(r)
				mustSucceed(t, err)
				if response.Body.Close(); response.StatusCode != map[bool]int{true: http.StatusOK, false: http.StatusForbidden}[want] {
					t.Errorf("%s: status %d; want access: %t", access, response.StatusCode, want)
				}
			}
		})
	}
}

// Shards that have changed places have valid block checksums, and yield wrong bytes of the right length.
func TestConversionVerifiesETags(t *testing.T) {
	t.Parallel()
	dirs := volumetest.Extract(t, "two-sets")
	recorded := volumetest.Recorded(t, dirs).Buckets
	for _, key := range []string{"blocks", "multipart", "random"} {
		files, _ := filepath.Glob(filepath.Dir(dirs[0]) + "/d?/plain/" + key + "/*/part.1")
		for i := range files {
			mustSucceed(t, os.Rename(files[i], files[(i+1)%len(files)]+".moved"))
		}
		for _, file := range files {
			mustSucceed(t, os.Rename(file+".moved", file))
		}
		delete(recorded["plain"].Keys, key)
	}
	delete(recorded["plain"].Keys, "wrong-etag")
	if _, _, err := convertVolume(t, dirs, ""); err == nil || !strings.Contains(err.Error(), "does not match its ETag") {
		t.Fatalf("got %v, want an error about an ETag", err)
	}
	s, log, err := convertVolume(t, dirs, "OSTRAKA_CONVERT_SKIP_UNREADABLE=on")
	mustSucceed(t, err)
	wantServedAsRecorded(t, s, recorded)
	if !strings.Contains(log, "with their parity shards") {
		t.Errorf("the log does not mention the object whose ETag is not a digest:\n%s", log)
	}
}

func TestConversionDropsABucketThatMinIODeletedAfterAFailedAttempt(t *testing.T) {
	t.Parallel()
	dirs := volumetest.Extract(t, "two-sets") // One of its objects does not match its ETag.
	if _, _, err := convertVolume(t, dirs, ""); err == nil {
		t.Fatal("the first attempt succeeded")
	}
	for _, dir := range dirs {
		mustSucceed(t, errors.Join(os.RemoveAll(dir+"/plain"), os.RemoveAll(dir+"/.minio.sys/buckets/plain")))
	}
	s, _, err := convertVolume(t, dirs, "")
	mustSucceed(t, err)
	wantBuckets(t, s, "replicated")
}
