package bucket

import "strings"

// PausedDocument is the name of the document that stops a bucket's replication and lifecycle rules until
// the operator resumes them. Changes are still marked for replication. Its value is the reason.
const PausedDocument = "paused"

// Paused returns the reason why replication and lifecycle rules are paused, or "" if they are not.
func (c *Config) Paused() string { return string(c.Document(PausedDocument)) }

// PausedAlsoFor returns the contents of PausedDocument with a further reason, unless it already has that one.
func (c *Config) PausedAlsoFor(reason string) []byte {
	if strings.Contains(c.Paused(), reason) {
		return c.Document(PausedDocument)
	}
	return []byte(strings.TrimPrefix(c.Paused()+"; "+reason, "; "))
}

// PausedInOtherDeployment is the reason in PausedDocument for a bucket that was restored from another
// deployment's backup. It is stored, so it must not change.
const PausedInOtherDeployment = "its replication or notification rules come from a backup of another deployment"

// IsPausedInOtherDeployment reports whether the bucket may be part of a rehearsal. Its changes then create
// no notification events. Queued events would outlive the bucket and its pause, and reach the real targets.
func (c *Config) IsPausedInOtherDeployment() bool {
	return strings.Contains(c.Paused(), PausedInOtherDeployment)
}

// HasUnstartedRules reports whether the operator has yet to allow contact with the bucket's destinations.
func (c *Config) HasUnstartedRules() bool {
	return c.AwaitsReplicationStart() || c.IsPausedInOtherDeployment()
}

// ClosedByRestore is the value of ClosedDocument in a bucket whose access settings may be outdated after
// a restore of the control plane.
const ClosedByRestore = "restore"

// IsClosedByRestore reports whether a restore has closed the bucket.
func (c *Config) IsClosedByRestore() bool {
	return string(c.Document(ClosedDocument)) == ClosedByRestore
}

// RunsLifecycle reports whether the bucket has lifecycle rules that may act now.
func (c *Config) RunsLifecycle() bool {
	return c.ImportedFrom() == "" && c.Paused() == "" && c.Lifecycle().Enabled()
}
