package declare

import (
	"os"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

func TestEveryBucketFieldIsInTheGuide(t *testing.T) {
	const guide = "../docs/guides/declared-state.md"
	text, err := os.ReadFile(guide)
	if err != nil {
		t.Fatal(err)
	}
	var file struct{ Buckets map[string]map[string]any }
	if err := yaml.Unmarshal([]byte(everySetting), &file); err != nil || len(file.Buckets) == 0 {
		t.Fatalf("found %d buckets in everySetting: %v", len(file.Buckets), err)
	}
	for _, fields := range file.Buckets {
		for field := range fields {
			if !strings.Contains(string(text), "`"+field+"`") {
				t.Errorf("%s does not describe the bucket field `%s`", guide, field)
			}
		}
	}
}
