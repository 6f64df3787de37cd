package bucket

// ACLUpgradeDocument is the name of the document that stores a bucket's ACLUpgrade. Releases up to
// 0.8.0 keep it without reading it, so it also survives a rollback.
const ACLUpgradeDocument = "acl-upgrade"

// ACLUpgrade is the progress of a one-time change. Releases up to 0.8.0 created buckets without a
// public access block in MinIO mode. Such a bucket gets IgnoringACLs, unless its owner has since
// chosen otherwise.
type ACLUpgrade string

// These are the values of ACLUpgrade, in the order in which a bucket passes them.
const (
	ACLUpgradeNotStarted ACLUpgrade = ""
	ACLUpgradeStarted    ACLUpgrade = "started"  // The block may not be stored yet.
	ACLUpgradeApplied    ACLUpgrade = "applied"  // The effect of the block is not known yet.
	ACLUpgradeRevoked    ACLUpgrade = "revoked"  // The block has revoked a public ACL.
	ACLUpgradeFinished   ACLUpgrade = "finished" // There is nothing to change or to report.
)

// IgnoringACLs is the public access block with which a bucket behaves as on MinIO: ACLs are accepted
// and publish nothing, and a policy can be public.
var IgnoringACLs = PublicAccessBlock{IgnorePublicACLs: true}

// ACLUpgrade returns the bucket's progress in the change.
func (c *Config) ACLUpgrade() ACLUpgrade { return ACLUpgrade(c.Document(ACLUpgradeDocument)) }
