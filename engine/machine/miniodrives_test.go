package machine

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/config"
)

func TestPrepareDrives(t *testing.T) {
	image := []string{"data/d1", "data/d2", "data/d3", "data/d4"}
	for _, c := range []struct {
		name          string
		dirs, drives  []string
		compat, node  string
		exists, lacks string // paths after the call
		failure       string
	}{
		{name: "missing directory", drives: []string{"data"}, compat: "minio", exists: "data"},
		{name: "outside the mode", drives: []string{"data"}, lacks: "data"},
		{name: "missing parent", drives: []string{"mnt/data"}, compat: "minio", lacks: "mnt"},
		{name: "several drives", drives: []string{"a", "b"}, compat: "minio", lacks: "a"},
		{name: "cluster", drives: []string{"data"}, compat: "minio", node: "127.0.0.1:7000", lacks: "data"},
		{name: "new volume", dirs: image, drives: []string{"data"}, compat: "minio", exists: "data/d4"},
		{name: "inside a drive", dirs: append(image[:4:4], "data/ostraka.json"), drives: image, failure: "is inside the drive"},
		{name: "inside a MinIO drive", dirs: []string{"data/.minio.sys"}, drives: image, failure: "is inside the drive"},
		{name: "inside a converted drive", dirs: []string{"data/.ostraka/drive"}, drives: image, failure: "is inside the drive"},
	} {
		root := t.TempDir()
		for _, dir := range c.dirs {
			if err := os.MkdirAll(filepath.Join(root, dir), 0o755); err != nil {
				t.Fatal(err)
			}
		}
		cfg := &config.Server{Compat: c.compat, Cluster: config.Cluster{NodeAddress: c.node}}
		for _, drive := range c.drives {
			cfg.Drives = append(cfg.Drives, filepath.Join(root, drive))
		}
		err := NewMarkers(cfg, slog.New(slog.DiscardHandler)).PrepareDrives(t.Context())
		if (err != nil) != (c.failure != "") || err != nil && !strings.Contains(err.Error(), c.failure) {
			t.Errorf("%s: error %v, want %q", c.name, err, c.failure)
		}
		if !exists(filepath.Join(root, c.exists)) || c.lacks != "" && exists(filepath.Join(root, c.lacks)) {
			t.Errorf("%s: want %q to exist, and %q not to exist", c.name, c.exists, c.lacks)
		}
	}
}

func TestOnlyAResetDirectoryIsFormattedAgain(t *testing.T) {
	for name, c := range map[string]struct {
		compat                      string
		mounted, link, parentIsGone bool
		want                        bool
	}{
		"plain directory":  {compat: "minio", want: true},
		"outside the mode": {},
		"mount point":      {compat: "minio", mounted: true},
		"link":             {compat: "minio", link: true},
		"unmounted parent": {compat: "minio", parentIsGone: true},
	} {
		dir := filepath.Join(t.TempDir(), "data")
		n := NewMarkers(&config.Server{Compat: c.compat, Drives: []string{dir}, StateDirectory: t.TempDir()}, slog.New(slog.DiscardHandler))
		n.write(marker{Path: dir, Cluster: disk.NewID(), Drive: 1, Mounted: c.mounted}, true)
		var err error
		if c.link {
			err = os.Symlink(t.TempDir(), dir)
		}
		if c.parentIsGone {
			err = os.RemoveAll(filepath.Dir(n.files(dir)[0]))
		}
		if err := errors.Join(err, n.PrepareDrives(t.Context())); err != nil {
			t.Fatal(err)
		}
		if err := n.CheckFormat(); (err == nil) != c.want || exists(dir) != (c.want || c.link) {
			t.Errorf("%s: error %v, the directory exists: %t; want a new store: %t", name, err, exists(dir), c.want)
		}
	}
}

func TestBitnamiVolumeIsNotIgnored(t *testing.T) {
	root := t.TempDir()
	volume := filepath.Join(root, "bitnami", "data")
	check := func(drive string, isNew bool) error {
		cfg := &config.Server{Compat: "minio", Drives: []string{drive}}
		return NewMarkers(cfg, slog.New(slog.DiscardHandler)).checkBitnamiVolume(volume+"*", isNew)
	}
	if err := errors.Join(os.MkdirAll(volume, 0o755), check(root+"/data", true), os.Mkdir(volume+"/.minio.sys", 0o755)); err != nil {
		t.Fatalf("with an empty volume: %v", err)
	}
	if err := check(root+"/data", true); err == nil || !strings.Contains(err.Error(), "`server "+volume+"`") {
		t.Errorf("got %v, want the command for the volume", err)
	}
	if err := errors.Join(check(ConvertedDrive(volume), true), check(root+"/data", false)); err != nil {
		t.Errorf("on the volume, or with an existing store: %v", err)
	}
}
