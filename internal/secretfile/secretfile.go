// Package secretfile reads files that contain passwords, tokens and keys. Editors and shells save
// such files with byte order marks, CRLF line endings, trailing white space or, like Windows
// PowerShell, as UTF-16. All of these forms yield the same secret.
//
// The package does not validate secrets or check file permissions.
package secretfile

import (
	"bytes"
	"io/fs"
	"os"

	"github.com/ostraka/ostraka/internal/textenc"
)

// Read returns the single secret that a file contains, without surrounding white space.
func Read(name string) (string, error) {
	text, err := ReadText(name)
	return string(bytes.TrimSpace(text)), err
}

// Parse is like Read, but takes the contents of a file.
func Parse(raw []byte) (string, error) {
	text, err := textenc.Decode(raw)
	return string(bytes.TrimSpace(text)), err
}

// ReadText returns the decoded contents of a file that has its own syntax, such as a key ring or
// PEM. See textenc.Decode.
func ReadText(name string) ([]byte, error) {
	raw, err := os.ReadFile(name)
	if err != nil {
		return nil, err
	}
	text, err := textenc.Decode(raw)
	if err != nil {
		return nil, &fs.PathError{Op: "read", Path: name, Err: err}
	}
	return text, nil
}
