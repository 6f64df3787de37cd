package adminapi

// MasterKeys is the response of GET master-keys.
type MasterKeys struct {
	InUse    string   `json:"in_use"` // ID of the key that encrypts new secrets
	Keys     []string `json:"keys"`   // all key IDs, oldest first
	OnDrives bool     `json:"on_drives"`
	File     string   `json:"file,omitempty"` // the responding process's --master-key-file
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
}
