package miniovolume

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
)

// People and programs leave their own files in a volume. This file recognizes those that look like
// something that only a live import can copy, although MinIO serves nothing from them.

// isStrayLink reports whether a symbolic link is known to lead to none of MinIO's data.
func isStrayLink(root *os.Root, name string) bool {
	if name == "xl.meta" || name == "xl.json" || strings.HasPrefix(name, "part.") {
		return false
	}
	info, err := os.Stat(filepath.Join(root.Name(), name)) // The target may be outside the root.
	if err != nil {
		return errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) || errors.Is(err, syscall.ELOOP)
	}
	return !info.IsDir()
}

// legacyFormat matches a field near the start of the xl.json files that MinIO wrote until 2020.
var legacyFormat = regexp.MustCompile(`"format"\s*:\s*"xl"`)

// isStrayJSON reports whether a file named xl.json is known not to be MinIO's metadata.
func isStrayJSON(root *os.Root, name string) bool {
	const searched = 1 << 20 // bytes
	file, _, err := openFile(root, name)
	if err != nil {
		return false
	}
	defer file.Close()
	start, err := io.ReadAll(io.LimitReader(file, searched))
	return err == nil && !legacyFormat.Match(start)
}
