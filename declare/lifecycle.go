package declare

import (
	"bytes"
	"cmp"
	"encoding/json"

	"go.yaml.in/yaml/v3"

	"github.com/ostraka/ostraka/bucket"
)

// A state file lists lifecycle rules in the format of the aws CLI, with S3's element names.

var minimumSizes = map[string]string{bucket.AllClasses128K: bucket.AllClasses128K, bucket.VariesByClass: bucket.VariesByClass}

func (r *reader) lifecycle(n *yaml.Node, what string) []bucket.LifecycleRule {
	rules := []bucket.LifecycleRule{}
	var any any
	err := n.Decode(&any)
	if err == nil {
		var text []byte
		if text, err = json.Marshal(any); err == nil {
			d := json.NewDecoder(bytes.NewReader(text))
			d.DisallowUnknownFields()
			err = d.Decode(&rules)
		}
	}
	if err != nil {
		r.reject(n, "%s must be a list of rules in the format of `aws s3api put-bucket-lifecycle-configuration`: %s", what, shapeProblem(err))
	}
	for i := range rules {
		if rules[i].ID == "" {
			r.reject(n, "%s: each rule needs an ID", what)
		}
	}
	return rules
}

func (w writer) lifecycle(rules []bucket.LifecycleRule) {
	if rules == nil {
		return
	}
	text, err := json.Marshal(rules)
	var n yaml.Node
	if err != nil || yaml.Unmarshal([]byte(escapeInvisible(string(text))), &n) != nil || len(n.Content) != 1 {
		return // Unreachable: strings, numbers and dates always round-trip.
	}
	plainStyle(n.Content[0])
	w.add("lifecycle", n.Content[0])
}

// plainStyle removes the JSON braces and quotes that YAML does not need.
func plainStyle(n *yaml.Node) {
	if n.Style = 0; n.Kind == yaml.ScalarNode && n.Tag == "!!str" {
		*n = *str(n.Value)
	}
	for _, inner := range n.Content {
		plainStyle(inner)
	}
}

func (r *run) lifecycle(c configure, x *Bucket, is *bucket.Bucket) {
	has := is.Config.Lifecycle()
	if has == nil {
		has = new(bucket.Lifecycle)
	}
	want := bucket.Lifecycle{Rules: x.Lifecycle, MinimumSize: has.MinimumSize}
	if x.Lifecycle == nil {
		want.Rules = has.Rules
	}
	if x.TransitionMinimumSize != nil && *x.TransitionMinimumSize != cmp.Or(has.MinimumSize, bucket.AllClasses128K) {
		if want.MinimumSize = *x.TransitionMinimumSize; len(want.Rules) == 0 {
			r.reject(x.Line, c.thing, "the field 'transition-minimum-size' requires lifecycle rules")
		}
	}
	switch {
	case bytes.Equal(want.Document(), has.Document()):
	case len(want.Rules) == 0:
		c.put("remove the lifecycle rules", "lifecycle", nil)
	default:
		c.put("set lifecycle rules", "lifecycle", want, "X-Amz-Transition-Default-Minimum-Object-Size", want.MinimumSize)
	}
}
