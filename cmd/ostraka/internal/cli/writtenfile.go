package cli

import (
	"encoding/json"
	"io"
)

// PrintWrittenFile prints the JSON result of a command that has written text to the file at path.
func PrintWrittenFile(w io.Writer, path, text string) error {
	result := struct {
		Path  string `json:"path"`
		Bytes int    `json:"bytes"`
	}{Path: path, Bytes: len(text)}
	return json.NewEncoder(w).Encode(result)
}
