package declare

import (
	"cmp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/ostraka/ostraka/policy"
)

// MinIO evaluates some actions as if the object had no tags. This file keeps a condition on
// s3:ExistingObjectTag from allowing more of these requests here.

// tagOperators returns the operators of a statement's conditions on an object's stored tags.
func tagOperators(s *yaml.Node) (operators []string) {
	all := cmp.Or(member(s, "Condition"), mapping().Node)
	for i := 0; all.Kind == yaml.MappingNode && i+1 < len(all.Content); i += 2 {
		block := all.Content[i+1].Content
		for j := 0; j+1 < len(block); j += 2 {
			if policy.IsExistingTagKey(block[j].Value) {
				operators = append(operators, all.Content[i].Value)
			}
		}
	}
	return operators
}

// withoutTagConditions returns s without its conditions on an object's stored tags. s must have some.
func withoutTagConditions(s *yaml.Node) *yaml.Node {
	all := member(s, "Condition")
	kept := mapping()
	for i := 0; i+1 < len(all.Content); i += 2 {
		block := all.Content[i+1]
		for j := len(block.Content) - 2; j >= 0; j -= 2 {
			if key := all.Content[i+1].Content[j].Value; policy.IsExistingTagKey(key) {
				block = with(block, key, nil)
			}
		}
		if len(block.Content) > 0 {
			kept.add(all.Content[i].Value, block)
		}
	}
	if len(kept.Content) == 0 {
		return with(s, "Condition", nil)
	}
	return with(s, "Condition", kept.Node)
}

func isNegated(operator string) bool { return strings.Contains(operator, "Not") }

// requiresTag reports whether an operator is false if the tag is missing.
func requiresTag(operator string) bool {
	return !isNegated(operator) && operator != "Null" && !strings.HasSuffix(operator, "IfExists") && !strings.HasPrefix(operator, "ForAll")
}

func untaggedActions(l actionList) []string {
	return slices.DeleteFunc(slices.Clone(policy.MinIOUntaggedActions()), func(a string) bool { return !l.covers(a) })
}

// notAllowedWithoutTags returns the actions that the Allow s may not allow on MinIO, because it needs a tag.
func notAllowedWithoutTags(s *yaml.Node, actions actionList) []string {
	if slices.ContainsFunc(tagOperators(s), func(operator string) bool { return !isNegated(operator) }) {
		return untaggedActions(actions)
	}
	return nil
}

// deniedWithoutTags returns the statements that deny what the given ones may deny on MinIO for any
// object, because their conditions hold without tags.
func deniedWithoutTags(denials []*yaml.Node) (more []*yaml.Node) {
	for _, s := range denials {
		operators := tagOperators(s)
		actions := untaggedActions(actionsOf(s))
		if len(operators) > 0 && len(actions) > 0 && !slices.ContainsFunc(operators, requiresTag) {
			more = append(more, with(with(withoutTagConditions(s), "NotAction", nil), "Action", listOf(actions)))
		}
	}
	return more
}
