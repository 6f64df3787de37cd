package adminapi

import "time"

// NamedKey is an entry in the response of GET encryption-keys.
type NamedKey struct {
	Name    string     `json:"name"`
	Created time.Time  `json:"created"`
	Rotated *time.Time `json:"rotated,omitempty"`
	// number of key versions; each still decrypts the data that it encrypted
	Keys int `json:"keys"`
}

// NamedKeys is the response of GET encryption-keys.
type NamedKeys struct {
	Keys []NamedKey `json:"keys"`
}

// NamedKeyRequest is the body of POST encryption-keys/create and rotate.
type NamedKeyRequest struct {
	Name string `json:"name"`
}

// KMSKey identifies a key of the external KMS.
type KMSKey struct {
	Name string `json:"name"` // as listed in --kms-file
}
