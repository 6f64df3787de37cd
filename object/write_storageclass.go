package object

import (
	"slices"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/placement"
)

// normalClass returns the stored form of a storage class ("" for STANDARD) and whether it is valid.
func normalClass(class string) (string, bool) {
	switch {
	case class == "" || class == ClassStandard:
		return "", true
	case class == ClassReduced:
		return ClassReduced, true
	case !ValidClass(class):
		return "", false
	}
	return class, true
}

// ValidClass reports whether class is a supported storage class.
func ValidClass(class string) bool {
	return class == "" || class == ClassStandard || class == ClassReduced || slices.Contains(placement.OtherClasses(), class)
}

// ShownClass returns the storage class that clients see for a stored class.
func ShownClass(class string) string {
	switch class {
	case "":
		return ClassStandard
	case "GLACIER", "DEEP_ARCHIVE":
		return placement.ArchiveClass
	}
	return class
}

// ProfileOf returns the erasure profile for new writes of a storage class to a partition.
func (s *Store) ProfileOf(l *placement.Layout, class string, partition uint32) erasure.Profile {
	return s.profileOf(l.ProfilesOf(partition), class)
}

func (s *Store) profileOf(p placement.Profiles, class string) erasure.Profile {
	if class != "" && class != ClassReduced && s.c.ClassProfile != nil {
		if own, ok := s.c.ClassProfile(class); ok {
			return p.With(own)
		}
	}
	return p.Of(class)
}

// checkSameProfile returns a Busy error if data that was written for one storage class is about to
// be added to a version whose class has a different erasure profile.
func (s *Store) checkSameProfile(op string, loc *keyLocation, written, actual string) error {
	if s.ProfileOf(loc.layout, written, loc.group.Partition) == s.ProfileOf(loc.layout, actual, loc.group.Partition) {
		return nil
	}
	return errs.E("object."+op, errs.Busy, "the object's storage class changed during the request; send the request again")
}
