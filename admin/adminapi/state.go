package adminapi

import (
	"github.com/ostraka/ostraka/declare"
	"github.com/ostraka/ostraka/internal/config"
)

// StateRequest is the body of POST state/apply.
type StateRequest struct {
	File   string `json:"file"`              // YAML, in the format of --apply
	DryRun bool   `json:"dry_run,omitempty"` // Report the changes without making them.
	// Also report the resources that the file does not declare.
	Prune bool `json:"prune,omitempty"`
	// Remove lists undeclared resources to delete, by the names from an earlier response.
	Remove []string `json:"remove,omitempty"`
	// Secrets contains the values of the secrets that the file references. The server never reads
	// its own environment or files on behalf of a client.
	Secrets map[declare.Reference]config.Secret `json:"secrets,omitempty"`
}

// StateFile is the response of GET state.
type StateFile struct {
	File string `json:"file"`
}
