package object

import (
	"slices"
	"strings"
)

var (
	reservedPrefixes = []string{"xn--", "sthree-", "amzn-s3-demo-"}
	reservedSuffixes = []string{"-s3alias", "--ol-s3", ".mrap", "--x-s3", "--table-s3", "-an"}
)

// ValidBucketName reports whether name is valid for a general purpose bucket. It must consist of 3
// to 63 lowercase letters, digits, dots and hyphens, and begin and end with a letter or digit. It
// must not contain adjacent dots, look like an IP address, or use a prefix or suffix that AWS
// reserves. https://docs.aws.amazon.com/AmazonS3/latest/userguide/bucketnamingrules.html
func ValidBucketName(name string) bool {
	hasReservedSuffix := slices.ContainsFunc(reservedSuffixes, func(s string) bool { return strings.HasSuffix(name, s) })
	return WellFormedBucketName(name) && !HasReservedPrefix(name) && !hasReservedSuffix
}

// HasReservedPrefix reports whether a bucket name starts with a prefix that AWS reserves. Creating
// such a bucket requires upgrade.ReservedPrefixes.
func HasReservedPrefix(name string) bool {
	return slices.ContainsFunc(reservedPrefixes, func(p string) bool { return strings.HasPrefix(name, p) })
}

// WellFormedBucketName is like ValidBucketName, but accepts the reserved prefixes and suffixes. Use it
// to check the name of a bucket that may already exist; see CreateBucketOptions.AllowReservedName.
func WellFormedBucketName(name string) bool {
	if len(name) < 3 || len(name) > 63 {
		return false
	}
	for i := 0; i < len(name); i++ {
		switch c := name[i]; {
		case c >= 'a' && c <= 'z' || c >= '0' && c <= '9':
		case c == '-', c == '.':
			if i == 0 || i == len(name)-1 {
				return false
			}
			if c == '.' && name[i-1] == '.' {
				return false
			}
		default:
			return false
		}
	}
	return !ipLike(name)
}

// ipLike reports whether name is four groups of digits. AWS rejects that form regardless of the
// values.
func ipLike(name string) bool {
	groups := strings.Split(name, ".")
	if len(groups) != 4 {
		return false
	}
	for _, g := range groups {
		if g == "" || len(g) > 3 || strings.Trim(g, "0123456789") != "" {
			return false
		}
	}
	return true
}

// checkKey returns the reason why key is invalid, or nil.
func checkKey(key string) *Reason {
	switch {
	case key == "":
		return ErrInvalidKey
	case len(key) > MaxKeyLen:
		return ErrKeyTooLong
	}
	return nil
}
