package iamapi

import "time"

// ServiceAccount describes an access key that behaves like a service account on MinIO. It is not
// part of AWS's model.
type ServiceAccount struct {
	Name        *string
	Description *string
	// Restricted is true if a policy of the key limits the permissions of its user.
	Restricted bool
	Expiration *time.Time // nil if the key never expires
}
