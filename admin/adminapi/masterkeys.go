package adminapi

// MasterKeys is the response of GET master-keys.
type MasterKeys struct {
	InUse    string   `json:"in_use"` // ID of the key that encrypts new secrets
	Keys     []string `json:"keys"`   // all key IDs, oldest first
	OnDrives bool     `json:"on_drives"`
	File     string   `json:"file,omitempty"` // the responding process's --master-key-file
	// Wrapped is true if the keys on the drives are encrypted with MINIO_KMS_SECRET_KEY.
	Wrapped bool `json:"wrapped,omitempty"`
	// Moving lists the IDs of the nodes that already have a master key file, while other nodes do
	// not have one yet.
	Moving []string `json:"moving,omitempty"`
}

// MasterKeyFile is the response of POST master-keys/export, and the body of POST
// master-keys/import.
type MasterKeyFile struct {
	Keys string `json:"secret_keys"` // contents of a master key file
	// for an import: store all keys on the drives again
	ToDrives bool `json:"to_drives,omitempty"`
	// for an import: add no keys, but encrypt those on the drives with MINIO_KMS_SECRET_KEY;
	// secret_keys must be a complete export
	Wrap bool `json:"wrap,omitempty"`
	// for an import: add no keys, but store those on the drives in plaintext
	Unwrap bool `json:"unwrap,omitempty"`
}
