//go:build linux || darwin

package devices

import (
	"os"
	"path/filepath"
	"testing"
)

func TestDescribeReadsUdevAndSysfs(t *testing.T) {
	root := t.TempDir()
	for name, text := range map[string]string{
		"block/sda/dev":             "8:0\n",
		"block/sda/device/model":    "USB bridge\n",
		"udev/b8:0":                 "E:ID_MODEL_ID=1\nE:ID_MODEL=WD40\nE:ID_SERIAL_SHORT=WD-1\n",
		"block/sdb/device/model":    "ST4000   \x1b\n",
		"block/sdb/device/vpd_pg80": "\x00\x80\x00\x41  Z30",
		"block/vda/serial":          "v1",
	} {
		name = filepath.Join(root, name)
		if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	k := system{sys: root, udev: root + "/udev"}
	for place, want := range map[Place]string{
		{"sda1", "sda"}:    "sda1 on sda, WD40, serial number WD-1",
		{"sdb", "sdb"}:     "sdb, ST4000, serial number Z30",
		{"vda", "vda"}:     "vda, serial number v1",
		{"zfs p", "zfs p"}: "zfs p",
		{}:                 "",
	} {
		if got := k.describe(place).String(); got != want {
			t.Errorf("%+v: got %q, want %q", place, got, want)
		}
	}
}
