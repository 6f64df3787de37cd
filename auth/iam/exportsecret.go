package iam

import "github.com/ostraka/ostraka/internal/errs"

// ExportSecret returns the secret of an access key, even if the key is inactive or has expired. It is
// meant for the offline export of a backup. No API may return its result.
func (s *Store) ExportSecret(id string) (string, error) {
	if s.keyring == nil {
		return "", errs.E("iam.ExportSecret", errs.Precondition, "the master keys are not available")
	}
	opened, _, err := s.secret(id)
	return opened.secret, err
}
