package miniovolume

import (
	"fmt"
	"os"
	"path/filepath"
	"time"
)

// MinIO holds no lock on its drives, so only its writes show that it is running. These were observed
// with four releases from 2023-08-23 to 2025-01-20:
//
//   - An idle MinIO rewrites a probe file in .minio.sys/tmp every 15 seconds.
//   - It omits the probe while it serves requests. If these only read, the remaining writes are
//     those of its scanner, once a minute.

// Activity describes MinIO's latest writes to a drive.
type Activity struct {
	// Stamp is like the result of Stamp, but also changes with each probe of an idle MinIO.
	Stamp string
	// Written is the time of the latest write other than a probe, and Probed that of the latest probe.
	// Both are by the clock of the file system.
	Written, Probed time.Time
}

// ReadActivity returns the activity on the drive in dir. It is zero if MinIO's directory for
// temporary files cannot be examined.
func ReadActivity(dir string) Activity {
	a := Activity{Stamp: Stamp(dir)}
	if a.Stamp == "" {
		return a
	}

	tmp := filepath.Join(dir, systemDir, "tmp")
	a.Written = later(modTime(tmp), modTime(filepath.Join(tmp, ".trash")))
	entries, _ := os.ReadDir(tmp) // After an error, the directory's own time remains.
	for _, e := range entries {
		if !e.Type().IsRegular() {
			continue
		}
		written := modTime(filepath.Join(tmp, e.Name()))
		a.Stamp += fmt.Sprintf("%d;", written.UnixNano())
		a.Probed = later(a.Probed, written)
	}
	return a
}

// modTime returns the modification time of a file, or the zero time if it is unknown.
func modTime(path string) time.Time {
	info, err := os.Lstat(path)
	if err != nil {
		return time.Time{}
	}
	return info.ModTime()
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
