package importer

import (
	"bytes"
	"regexp"
	"slices"

	"github.com/ostraka/ostraka/declare"
)

// The functions in this file implement settingKind.sort. They do not change the translation of a
// document that is already sorted, so its digest from an earlier release stays valid.

func sortPolicy(document []byte) []byte {
	return []byte(declare.SortPolicyValues(string(document)))
}

// tagElement matches one tag as MinIO encodes it, with any "<" in the key or value escaped.
var tagElement = regexp.MustCompile(`(?s)<Tag>.*?</Tag>`)

func sortTags(document []byte) []byte {
	tags := tagElement.FindAll(document, -1)
	slices.SortFunc(tags, bytes.Compare)
	return tagElement.ReplaceAllFunc(document, func([]byte) (next []byte) {
		next, tags = tags[0], tags[1:]
		return next
	})
}
