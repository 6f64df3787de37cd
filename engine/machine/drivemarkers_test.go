package machine

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/errs"
)

func mayCreateCluster(cfg *config.Server) error {
	return NewMarkers(cfg, slog.New(slog.DiscardHandler)).CheckNewCluster(disk.ID{})
}

func TestSecretCreatesOnlyOneCluster(t *testing.T) {
	log := slog.New(slog.DiscardHandler)
	cfg := &config.Server{Cluster: config.Cluster{NodeAddress: "127.0.0.1:7000"}}
	if err := mayCreateCluster(cfg); !errs.Is(err, errs.Invalid) {
		t.Errorf("without a secret: got %v, want Invalid", err)
	}
	cfg.SecretFile = filepath.Join(t.TempDir(), "secret")
	if err := mayCreateCluster(cfg); err != nil {
		t.Errorf("with a new secret: %v", err)
	}
	first, second := disk.NewID(), disk.NewID()
	for range 2 { // MarkCluster must be idempotent, because it may be repeated after a crash.
		if err := MarkCluster(cfg, first, first, log); err != nil {
			t.Fatal(err)
		}
	}
	if err := mayCreateCluster(cfg); !errs.Is(err, errs.Precondition) {
		t.Errorf("creating a second cluster on unmounted disks returned %v, want Precondition", err)
	}
	if err := MarkCluster(cfg, second, first, log); !errs.Is(err, errs.Precondition) {
		t.Errorf("marking another cluster returned %v, want Precondition", err)
	}
	cfg.NewStore = true
	if err := MarkCluster(cfg, second, first, log); err != nil {
		t.Errorf("abandoning the cluster that the secret names: %v", err)
	}
	if err := NewMarkers(cfg, log).CheckNewCluster(first); !errs.Is(err, errs.Precondition) {
		t.Errorf("a second use of --new-store returned %v, want Precondition", err)
	}
	if err := os.Remove(clusterMarkerFile(cfg)); err != nil {
		t.Fatal(err)
	}
	if err := mayCreateCluster(cfg); err != nil {
		t.Errorf("after the marker file was removed: %v", err)
	}
}

func TestMissingSecretDirectoryPreventsFormatting(t *testing.T) {
	root := t.TempDir()
	cfg := &config.Server{
		Drives:         []string{filepath.Join(root, "d1")},
		StateDirectory: filepath.Join(root, "state"),
		Cluster:        config.Cluster{NodeAddress: "127.0.0.1:7000"},
	}
	missing := filepath.Join(root, "missing")
	cfg.SecretFile = filepath.Join(missing, "secret")
	if err := mayCreateCluster(cfg); !errs.Is(err, errs.Invalid) || !strings.Contains(errs.Public(err), missing) {
		t.Errorf("got %v, want Invalid with the directory %s", err, missing)
	}

	for _, dir := range []string{cfg.StateDirectory, filepath.Join(root, markerDir)} {
		cfg.SecretFile = filepath.Join(dir, "secret")
		if err := mayCreateCluster(cfg); err != nil {
			t.Errorf("with the secret in %s, which the server creates: %v", dir, err)
		}
	}
}

func mayBegin(cfg *config.Server) error {
	return NewMarkers(cfg, slog.New(slog.DiscardHandler)).CheckFormat()
}

func TestDamagedMarkerStillPreventsFormatting(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "d1")
	cfg := &config.Server{Drives: []string{dir}}
	if err := mayBegin(cfg); err != nil {
		t.Errorf("a first start: %v", err)
	}
	n := NewMarkers(cfg, slog.New(slog.DiscardHandler))
	if err := os.Mkdir(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	n.write(marker{Path: dir, Cluster: disk.NewID(), Drive: 7}, true)
	if err := mayBegin(cfg); !errs.Is(err, errs.Precondition) || !strings.Contains(errs.Public(err), "drive 7") {
		t.Errorf("with a marker file: got %v, want Precondition with drive 7", err)
	}
	for _, damage := range []string{"", "{", "{}"} {
		if err := os.WriteFile(n.files(dir)[0], []byte(damage), 0o644); err != nil {
			t.Fatal(err)
		}
		if err := mayBegin(cfg); !errs.Is(err, errs.Precondition) || !strings.Contains(errs.Public(err), dir) {
			t.Errorf("with the marker %q: got %v, want Precondition with the directory", damage, err)
		}
	}
	n.remove(dir)
	if err := mayBegin(cfg); err != nil {
		t.Errorf("after its drive was retired: %v", err)
	}
}

func TestFileInPlaceOfTheMarkerDirectoryIsIgnored(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "d1")
	if err := os.WriteFile(filepath.Join(filepath.Dir(dir), markerDir), []byte("not ours"), 0o644); err != nil {
		t.Fatal(err)
	}
	if err := mayBegin(&config.Server{Drives: []string{dir}}); err != nil {
		t.Errorf("a first start: %v", err)
	}
}
