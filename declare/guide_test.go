package declare

import (
	"os"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

func TestEveryBucketFieldIsInTheGuide(t *testing.T) {
	const guide = "../docs/reference/state-file.md"
	text, err := os.ReadFile(guide)
	if err != nil {
		t.Fatal(err)
	}
	for _, field := range bucketFields(t) {
		if !strings.Contains(string(text), "`"+field+"`") {
			t.Errorf("%s does not describe the bucket field `%s`", guide, field)
		}
	}
}

func TestBlankBucketFieldExplainsHowToRemoveTheSetting(t *testing.T) {
	for _, field := range bucketFields(t) {
		if field == "region" || field == "object-lock" { // These cannot be removed from a bucket.
			continue
		}
		_, err := Parse([]byte("buckets: {logs: {" + field + ": none}}"))
		hint := blankHint(field)
		if err == nil && !strings.Contains(hint, "none") {
			t.Errorf("`%s: none` is valid, but the hint for a blank value is %q: add the field to blankHint", field, hint)
		}
	}
}

// bucketFields returns the names of the bucket fields in everySetting.
func bucketFields(t *testing.T) (names []string) {
	var file struct{ Buckets map[string]map[string]any }
	if err := yaml.Unmarshal([]byte(everySetting), &file); err != nil || len(file.Buckets) == 0 {
		t.Fatalf("found %d buckets in everySetting: %v", len(file.Buckets), err)
	}
	for _, fields := range file.Buckets {
		for field := range fields {
			names = append(names, field)
		}
	}
	return names
}
