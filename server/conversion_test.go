package server

import (
	"context"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/migration/miniovolume/volumetest"
)

const volumeRoot = "MINIO_ROOT_USER=" + volumetest.RootUser + " MINIO_ROOT_PASSWORD=" + volumetest.RootPassword + " "

// onMessage is a log handler that calls a function with each message.
type onMessage struct {
	slog.Handler
	call func(message string)
}

func (h onMessage) Handle(_ context.Context, r slog.Record) error {
	h.call(r.Message)
	return nil
}

// startConverting starts a server on a MinIO drive, and calls hook when the server logs a message.
// The server that hook receives has only an address.
func startConverting(ctx context.Context, t *testing.T, dir, env, message string, hook func(*Server)) (*Server, error) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	mustSucceed(t, err)
	mustSucceed(t, l.Close())
	cfg, _, err := config.Load(config.Sources{Args: []string{dir}, Inspect: InspectDrives,
		Environ: strings.Fields("OSTRAKA_CONSOLE_ADDRESS=off OSTRAKA_SHUTDOWN_DELAY=0s OSTRAKA_ADDRESS=" + l.Addr().String() + " " + volumeRoot + env)})
	mustSucceed(t, err)
	log := slog.New(onMessage{slog.NewTextHandler(io.Discard, nil), func(text string) {
		if text == message {
			hook(&Server{address: l.Addr()})
		}
	}})
	return NewSettings(cfg, new(slog.LevelVar), log).Start(ctx, Process{})
}

func TestConversionServesNothingUntilItIsRecorded(t *testing.T) {
	t.Parallel()
	dir := volumetest.Extract(t, "2025-01-1")[0]
	const buckets = "OSTRAKA_BUCKETS=extra,plain:public"
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	if _, err := startConverting(ctx, t, dir, buckets, "copying MinIO's objects", func(*Server) { interrupt() }); !errs.Is(err, errs.Canceled) {
		t.Fatalf("the interrupted start returns %v", err)
	}

	probed := false
	s, err := startConverting(t.Context(), t, dir, buckets, "converted the MinIO volume", func(s *Server) {
		for request, want := range map[string]int{"GET /public/index.html": 503, "PUT /plain/new": 503, "POST /?Action=ListUsers": 503,
			"POST /?Action=AssumeRole": 503, "GET /_iceberg/v1/config": 503, "GET /minio/health/ready": 503, "GET /minio/health/live": 200} {
			method, path, _ := strings.Cut(request, " ")
			if got, _ := anonymously(t, s, method, path); got != want {
				t.Errorf("%s during the conversion: %d, want %d", request, got, want)
			}
		}
		probed = true
	})
	mustSucceed(t, err)
	wantBuckets(t, s, "empty", "extra", "locked", "plain", "public", "suspended", "versions")
	for path, want := range map[string]int{"/public/index.html": 200, "/plain/inline": 403} {
		if got, _ := anonymously(t, s, "GET", path); got != want || !probed {
			t.Errorf("GET %s: %d, want %d; probed during the conversion: %t", path, got, want, probed)
		}
	}
	empty, _ := s.stack.control.Bucket("empty")
	mustSucceed(t, s.stack.engine.Objects.DeleteBucket(t.Context(), empty))
	mustSucceed(t, s.Close())

	t.Log("a restart neither converts again nor removes MinIO's empty bucket")
	mkdirs(t, dir, "later")
	withServer(t, dir, volumeRoot, func(s *Server) {
		wantBuckets(t, s, "extra", "later", "locked", "plain", "public", "suspended", "versions")
	})
	_, err = os.Stat(filepath.Join(dir, "empty"))
	mustSucceed(t, err)

	t.Log("the unmounted volume does not become a new store")
	markAsMountPoint(t, dir)
	mustSucceed(t, os.Rename(dir, dir+".unmounted"))
	mkdirs(t, dir, ".")
	if _, err := startWithEnv(t, dir, volumeRoot); err == nil || !strings.Contains(err.Error(), "Are the disks mounted?") {
		t.Errorf("got %v, want an error about the mount", err)
	}
}

func TestConversionDoesNotResumeInAnotherStore(t *testing.T) {
	t.Parallel()
	dir, other := volumetest.Extract(t, "2025-01-1")[0], t.TempDir()
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	if _, err := startConverting(ctx, t, dir, "", "copying MinIO's objects", func(*Server) { interrupt() }); err == nil {
		t.Fatal("the interrupted start succeeded")
	}
	withServer(t, other, minioRoot, func(*Server) {})
	drive := filepath.Join(dir, ".ostraka", "drive")
	mustSucceed(t, os.RemoveAll(drive))
	mustSucceed(t, os.Rename(other, drive))
	if _, err := startWithEnv(t, dir, volumeRoot); err == nil || !strings.Contains(err.Error(), "this conversion has not created") {
		t.Errorf("got %v, want an error about the other store", err)
	}
}
