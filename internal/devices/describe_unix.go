//go:build linux || darwin

package devices

import (
	"cmp"
	"os"
	"path/filepath"
	"strings"
	"unicode"
)

func describe(p Place) Device { return kernel.describe(p) }

// describe prefers udev's properties, because udev queries the disk behind a USB bridge. Containers
// usually have only sysfs.
func (k system) describe(p Place) Device {
	if p.Disk == "" {
		return Device{Place: p}
	}
	read := func(name string) string {
		raw, _ := os.ReadFile(filepath.Join(k.sys, "block", p.Disk, name)) // Each driver has only some of the files.
		return string(raw)
	}
	properties, _ := os.ReadFile(filepath.Join(k.udev, "b"+strings.TrimSpace(read("dev"))))
	property := func(name string) string {
		_, rest, _ := strings.Cut("\n"+string(properties), "\nE:"+name+"=")
		value, _, _ := strings.Cut(rest, "\n")
		return printable(value)
	}
	// SCSI's page 0x80 has the serial number after a header of four bytes.
	page := read("device/vpd_pg80")
	return Device{
		Place: p,
		Model: cmp.Or(property("ID_MODEL"), printable(read("device/model"))),
		Serial: cmp.Or(property("ID_SERIAL_SHORT"), printable(read("device/serial")), printable(read("serial")),
			printable(page[min(4, len(page)):])),
	}
}

// printable returns the text of a device without padding and control characters.
func printable(text string) string {
	isSeparator := func(r rune) bool { return r == ' ' || r > unicode.MaxASCII || !unicode.IsPrint(r) }
	return strings.Join(strings.FieldsFunc(text, isSeparator), " ")
}
