package iam

import (
	"slices"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/policy"
)

// MaxVersions is how many versions a managed policy can have.
const MaxVersions = 5

// AddVersionOfKind adds a policy version. kind is policy.Managed or policy.Long. The version becomes
// the default if inForce is true or if it is the first. An invalid policy results in a *policy.Error.
// An error of kind Full means that an older version must be deleted first.
func (m *Managed) AddVersionOfKind(kind policy.Kind, text string, inForce bool, at time.Time) (*Version, error) {
	if _, err := policy.ParseLenient(kind, text); err != nil {
		return nil, err
	}
	if len(m.Versions) >= MaxVersions {
		return nil, errs.E("iam", errs.Full, "A managed policy can have up to 5 versions. Before you create a new version, you must delete an existing version.")
	}
	m.Last++
	m.Versions = append(m.Versions, Version{Number: m.Last, Text: text, Created: at.UTC().Truncate(time.Second)})
	if inForce || len(m.Versions) == 1 {
		m.Default = m.Last
	}
	return &m.Versions[len(m.Versions)-1], nil
}

// Text returns the document of the default version.
func (m *Managed) Text() string {
	if v := m.Version(m.Default); v != nil {
		return v.Text
	}
	return ""
}

// DropVersion removes a version, unless it is the default.
func (m *Managed) DropVersion(number int) {
	m.Versions = slices.DeleteFunc(m.Versions, func(v Version) bool { return v.Number == number && number != m.Default })
}

// Updated returns the creation time of the latest version.
func (m *Managed) Updated() time.Time {
	at := m.Created
	for _, v := range m.Versions {
		if v.Created.After(at) {
			at = v.Created
		}
	}
	return at
}
