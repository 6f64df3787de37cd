package config

import (
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/ostraka/ostraka/internal/errs"
)

const minioDefaultBuckets = "MINIO_DEFAULT_BUCKETS"

// StartupBucket is a bucket that the server creates at startup if it is missing.
type StartupBucket struct {
	Name   string // not validated by this package
	Public bool   // whether a new bucket allows anonymous downloads
	Source string // the flag, variable or directory that specifies the bucket
	// Required is true if the server must not start without the bucket.
	Required bool
}

// StartupBuckets returns the buckets of the buckets setting, followed by those of
// MINIO_DEFAULT_BUCKETS. If a name is repeated, its first entry applies.
func (s *Server) StartupBuckets() []StartupBucket {
	var list []StartupBucket
	for _, item := range splitBuckets(s.Buckets...) {
		name, access, _ := strings.Cut(item, ":")
		list = append(list, StartupBucket{Name: name, Public: access == "public", Source: "--buckets", Required: true})
	}
	return append(list, s.minioBuckets...)
}

// splitBuckets splits lists whose items are separated by commas, semicolons or white space.
func splitBuckets(lists ...string) []string {
	return strings.FieldsFunc(strings.Join(lists, ","), func(r rune) bool { return r == ',' || r == ';' || unicode.IsSpace(r) })
}

func (s *Server) checkBuckets() error {
	items := splitBuckets(s.Buckets...)
	for _, item := range items {
		name, access, suffixed := strings.Cut(item, ":")
		switch {
		case suffixed && access != "public":
			return errs.E("config.Load", errs.Invalid, fmt.Sprintf("buckets %q must be NAME or NAME:public", item))
		case suffixed && slices.Contains(items, name):
			return errs.E("config.Load", errs.Invalid, fmt.Sprintf("buckets lists %q as both private and public", name))
		}
	}
	return nil
}

// defaultBuckets reads MINIO_DEFAULT_BUCKETS. Its suffixes are the policy names of `mc anonymous`.
func (m *minioSources) defaultBuckets() {
	if m.s.Role == GatewayRole {
		return
	}
	_, list := m.get(minioDefaultBuckets)
	for _, item := range splitBuckets(list) {
		name, access, _ := strings.Cut(item, ":")
		switch access {
		case "", "none", "download":
		case "public":
			m.warn("%s: %q allows anonymous downloads only; to allow anonymous uploads or listings, set a bucket policy", minioDefaultBuckets, item)
		default:
			m.warn("%s: the suffix of %q is not supported, so a new bucket is private; use :download or set a bucket policy", minioDefaultBuckets, item)
		}
		m.s.minioBuckets = append(m.s.minioBuckets, StartupBucket{Name: name, Public: access == "download" || access == "public", Source: minioDefaultBuckets})
	}
}
