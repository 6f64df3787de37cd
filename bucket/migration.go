package bucket

import (
	"encoding/json"
	"strings"
)

// MigrationDocument is the name of the document that stores a bucket's Migration as JSON. Releases up
// to 0.8.0 keep it, and ignore it.
const MigrationDocument = "migration"

// PausedByMigration is the reason in PausedDocument for a bucket whose replication rules come from
// MinIO. It is stored, so it must not change.
const PausedByMigration = "its replication rules come from MinIO, and have not been started"

// Migration records what an import or a conversion has done with the protections of a bucket.
type Migration struct {
	// Rules is a digest of the replication rules that were converted last, or empty.
	Rules string `json:"rules,omitempty"`
	// LateRules means that some objects were copied before a converted rule that covers them.
	LateRules bool `json:"late_rules,omitempty"`
	// Unconverted describes the protections that the bucket had at its source, and is missing here.
	Unconverted []string `json:"unconverted,omitempty"`
}

// Encode returns the document for m, or nil if m is empty.
func (m Migration) Encode() []byte {
	if m.Rules == "" && len(m.Unconverted) == 0 {
		return nil
	}
	document, _ := json.Marshal(m) // It contains only strings and a boolean.
	return document
}

// Migration returns the content of MigrationDocument. It is the zero value if there is none.
func (c *Config) Migration() (m Migration) {
	if document := c.Document(MigrationDocument); document != nil {
		_ = json.Unmarshal(document, &m) // Only Encode writes the document.
	}
	return m
}

// AwaitsReplicationStart reports whether PausedByMigration is among the reasons for a pause.
func (c *Config) AwaitsReplicationStart() bool {
	return strings.Contains(c.Paused(), PausedByMigration)
}
