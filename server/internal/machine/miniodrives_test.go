package machine

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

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
		err := NewMarkers(cfg, slog.New(slog.DiscardHandler)).PrepareDrives()
		if (err != nil) != (c.failure != "") || err != nil && !strings.Contains(err.Error(), c.failure) {
			t.Errorf("%s: error %v, want %q", c.name, err, c.failure)
		}
		if !exists(filepath.Join(root, c.exists)) || c.lacks != "" && exists(filepath.Join(root, c.lacks)) {
			t.Errorf("%s: want %q to exist, and %q not to exist", c.name, c.exists, c.lacks)
		}
	}
}
