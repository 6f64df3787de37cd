package importer

import (
	"encoding/json"
	"encoding/xml"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/policy"
)

// A public policy does not prove that a bucket is public: on AWS, the public access block of the account or
// organization overrides it, and the bucket's settings do not show that. The import therefore tries an
// unsigned read. If none succeeds, it stores the policy under RestrictPublicBuckets, as AWS applies it.
// https://docs.aws.amazon.com/AmazonS3/latest/userguide/access-control-block-public-access.html

const (
	maxProbePrefixes = 8   // resources of the policy in which an object is looked for
	maxProbeKeys     = 200 // listed under each of them
	maxProbeReads    = 3   // unsigned reads under each of them
)

// publicAccess is the decision about a bucket's public access.
type publicAccess struct {
	policyIsPublic bool                      // the source's policy is public
	unproven       bool                      // no unsigned read has succeeded, so block restricts the policy
	block          *bucket.PublicAccessBlock // the block to store; nil for none
}

func blockDocument(b bucket.PublicAccessBlock) []byte {
	return fmt.Appendf(nil, "<PublicAccessBlockConfiguration><BlockPublicAcls>%t</BlockPublicAcls><IgnorePublicAcls>%t</IgnorePublicAcls>"+
		"<BlockPublicPolicy>%t</BlockPublicPolicy><RestrictPublicBuckets>%t</RestrictPublicBuckets></PublicAccessBlockConfiguration>",
		b.BlockPublicACLs, b.IgnorePublicACLs, b.BlockPublicPolicy, b.RestrictPublicBuckets)
}

// planPublicAccess decides on the public access block. It returns only temporary errors.
func (r *settingsRun) planPublicAccess() (plan publicAccess, err error) {
	if document := r.documents[blockSetting]; document != nil {
		var x struct{ BlockPublicAcls, IgnorePublicAcls, BlockPublicPolicy, RestrictPublicBuckets bool }
		if plan.block = new(bucket.AllBlocked); xml.Unmarshal(document, &x) == nil {
			*plan.block = bucket.PublicAccessBlock{BlockPublicACLs: x.BlockPublicAcls, IgnorePublicACLs: x.IgnorePublicAcls,
				BlockPublicPolicy: x.BlockPublicPolicy, RestrictPublicBuckets: x.RestrictPublicBuckets}
		}
	}
	if plan.block == nil && r.source.MinIO && r.MinIOMode() {
		// MinIO ignores the ACL of an upload. With this block, so does MinIO mode.
		plan.block = new(bucket.IgnoringACLs)
	}
	text, _, invalid := r.translatedPolicy() // The policy's own step reports the error.
	config := bucket.Parse(map[string][]byte{bucket.PolicyDocument: bucket.EncodePolicy(text, nil)})
	if plan.policyIsPublic = invalid == nil && config.PolicyIsPublic(); !plan.policyIsPublic {
		return plan, nil
	}
	if plan.block == nil {
		plan.block = &bucket.PublicAccessBlock{BlockPublicACLs: true, IgnorePublicACLs: true}
	}
	if plan.block.RestrictPublicBuckets || r.options.AllowPublic || !r.source.IsLive() { // Nothing overrides a volume's policy.
		return plan, nil
	}
	proven, err := r.readsAnonymously(config.Policy())
	if plan.unproven = !proven; plan.unproven {
		plan.block.BlockPublicPolicy, plan.block.RestrictPublicBuckets = true, true
	}
	return plan, err
}

// block returns the public access block that planPublicAccess has chosen, combined with the operator's.
func (r *settingsRun) block([]byte) ([]byte, error) {
	const hint = "to make it public, run `ostraka admin import start` with --allow-public"
	plan := r.public
	if plan.block == nil {
		return nil, nil
	}
	block := *plan.block
	local, _ := r.local().Config.PublicAccessBlock()
	if plan.policyIsPublic && r.options.AllowPublic {
		local.BlockPublicPolicy, local.RestrictPublicBuckets = false, false
	}
	if r.keepLocal {
		block = block.Or(local)
	}
	switch {
	case !plan.policyIsPublic:
	case plan.unproven:
		r.warnf("the bucket is not public, although its policy is, because no anonymous read succeeded at the remote; " + hint)
	case plan.block.RestrictPublicBuckets:
	case block.RestrictPublicBuckets:
		r.warnf("the bucket is public at the remote, but the local public access block was kept; " + hint)
	case r.source.IsLive():
		r.notef("the bucket policy allows public access, both at the remote and in the imported bucket")
	default:
		r.notef("the bucket policy allows public access, as it did in MinIO")
	}
	if !plan.policyIsPublic && r.local().Config.PolicyIsPublic() && local.RestrictPublicBuckets {
		block.RestrictPublicBuckets = true // Nothing at the source justifies exposing the local policy.
	}
	return blockDocument(block), nil
}

// storePublicPolicy stores a public policy even if the bucket's block rejects new ones, because its Deny
// statements must apply. The block still decides whether the policy grants public access.
func (r *settingsRun) storePublicPolicy(document []byte) error {
	config, err := r.parse(policySetting, document)
	if err != nil || r.dryRun {
		return err
	}
	return r.Objects.SetBucketConfig(r.ctx, *r.local(), bucket.PolicyDocument, config.Document(bucket.PolicyDocument))
}

// readsAnonymously reports whether an unsigned read that p allows succeeds at the source. A read that only an
// ACL allows proves nothing about the policy.
func (r *settingsRun) readsAnonymously(p *policy.Policy) (bool, error) {
	arn := "arn:aws:s3:::" + r.source.Name
	allows := func(action, resource, prefix string) bool {
		return policy.Evaluate(&policy.Request{
			Principal: &policy.Principal{Type: policy.Anonymous}, Action: action, Resource: resource, Owner: r.Operator.ID, Policy: p,
			Keys: probeKeys{"aws:SecureTransport": strconv.FormatBool(r.source.UsesTLS()), "s3:prefix": prefix},
		}).Outcome == policy.Allowed
	}
	prefixes := allowedPrefixes(p.String(), arn+"/")
	for _, prefix := range prefixes {
		versions, err := r.source.FirstObjects(r.ctx, prefix, maxProbeKeys)
		if isTemporary(r.ctx, err) {
			return false, err
		}
		reads := 0
		for i := 0; i < len(versions) && reads < maxProbeReads; i++ {
			if allows("s3:GetObject", arn+"/"+versions[i].Key, "") {
				if ok, err := r.source.ServesAnonymously(r.ctx, &versions[i]); ok || err != nil {
					return ok, err
				}
				reads++
			}
		}
	}
	for _, prefix := range slices.Compact(append([]string{""}, prefixes...)) {
		if allows("s3:ListBucket", arn, prefix) {
			return r.source.ListsAnonymously(r.ctx, prefix)
		}
	}
	return false, nil
}

// probeKeys holds the condition keys of an unsigned read. An empty value means that the key is missing.
type probeKeys map[string]string

// ConditionKey implements policy.Keys.
func (k probeKeys) ConditionKey(name string) (values []string, unread bool) {
	if k[name] == "" {
		return nil, false
	}
	return []string{k[name]}, false
}

// allowedPrefixes returns the sorted key prefixes with which the resources of a policy's Allow statements
// start. objects is the ARN of the bucket, followed by a slash.
func allowedPrefixes(text, objects string) (prefixes []string) {
	list := func(x any) []any { // An element of a policy is a list or a single value.
		if all, ok := x.([]any); ok {
			return all
		}
		return []any{x}
	}
	var document struct{ Statement any }
	_ = json.Unmarshal([]byte(text), &document) // The policy has been parsed before.
	for _, x := range list(document.Statement) {
		statement, _ := x.(map[string]any)
		if statement["Effect"] != "Allow" {
			continue
		}
		for _, resource := range list(statement["Resource"]) {
			pattern, _ := resource.(string)
			if i := strings.IndexAny(pattern, "*?$"); i >= 0 {
				pattern = pattern[:i]
			}
			if prefix, ok := strings.CutPrefix(pattern, objects); ok {
				prefixes = append(prefixes, prefix)
			} else {
				prefixes = append(prefixes, "")
			}
		}
	}
	slices.Sort(prefixes)
	prefixes = slices.Compact(prefixes)
	return prefixes[:min(len(prefixes), maxProbePrefixes)]
}
