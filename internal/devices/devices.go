// Package devices finds the file system and the disk that a directory is on. Directories on the
// same file system share its free space, and directories on the same disk fail together.
//
// The package queries the kernel on every call and caches nothing. It never guesses: unknown values
// are left empty.
package devices

import (
	"slices"
	"strings"
)

// Place identifies the file system and the disk of a directory. Both names are human-readable. On
// one machine, two names are equal exactly if they denote the same device. An empty name means
// unknown.
type Place struct {
	FileSystem string // such as sda1, or tmpfs 0:45
	Disk       string // such as sda; same as FileSystem if there is no identifiable disk
}

// Of returns the file system and the disk that dir is on.
func Of(dir string) Place { return placeOf(dir) }

// Device identifies a disk for an operator who has to find it. Unknown fields are empty.
type Device struct {
	Place
	Model, Serial string
}

// Describe adds the model and the serial number of the disk to p. It reads only what the kernel and
// udev have cached, so it does not wake the disk.
func Describe(p Place) Device { return describe(p) }

// String returns a text such as "sdb1 on sdb, WDC WD40EFRX, serial number WD-1", or "" if nothing is known.
func (d Device) String() string {
	parts := []string{d.FileSystem, d.Model, ""}
	if d.Disk != d.FileSystem {
		parts[0] = strings.TrimPrefix(d.FileSystem+" on "+d.Disk, " on ")
	}
	if d.Serial != "" {
		parts[2] = "serial number " + d.Serial
	}
	return strings.Join(slices.DeleteFunc(parts, func(part string) bool { return part == "" }), ", ")
}
