package bucket

// ImportDocument is the name of the document that makes a bucket read-only for clients while an
// import fills it. Its value is the name of the remote. Setting or removing the document starts a
// new bucket epoch.
const ImportDocument = "import"

// ImportedFrom returns the name of the remote that the bucket is being imported from, or "" if the
// bucket accepts writes from clients.
func (c *Config) ImportedFrom() string { return string(c.Document(ImportDocument)) }

// ClosedDocument is the name of the document that denies all access to a bucket, except to the root user
// of its owner. An import sets it while it cannot copy a setting that protects the bucket. Its value
// identifies these settings, and is interpreted only by the import. See also ClosedByRestore.
const ClosedDocument = "closed"

// Closed reports whether only the root user of the owner has access to the bucket.
func (c *Config) Closed() bool { return c != nil && c.access.closed }
