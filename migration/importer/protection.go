package importer

import (
	"bytes"
	"cmp"
	"context"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/declare"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/policy"
)

// An import must not widen access. This file keeps the operator's settings from being weakened, and closes
// a bucket while one of the source's protective settings is missing. public.go handles public policies.

const overwriteHint = "to use the remote's setting, run `ostraka admin import start` with --overwrite-settings"

// initialSettings returns the record of the settings of a bucket that an import has just adopted. prepared
// means that the bucket existed before, so that its defaults count as the operator's choice too.
func initialSettings(b *bucket.Bucket, prepared bool) map[string]setting {
	settings := map[string]setting{}
	for _, kind := range settingKinds() {
		digest := digestOf(b.Config.Document(kind.document))
		switch strictByDefault := kind.subresource == blockSetting || kind.subresource == ownershipSetting; {
		case strictByDefault && !prepared:
			settings[kind.subresource] = setting{Stored: digest}
		case strictByDefault, digest != "": // This includes the server's default encryption for new buckets.
			settings[kind.subresource] = setting{Stored: setLocally}
		}
	}
	if prepared {
		settings[versioningSetting] = setting{Stored: setLocally}
	}
	return settings
}

// mayReplace reports whether the source's setting may replace one that the operator has made. It
// returns an error if each has something that the other lacks.
func (r *settingsRun) mayReplace(kind *settingKind, local, source *bucket.Config) (bool, error) {
	weaker := kind.weaker
	if weaker == nil {
		weaker = func(a, b *bucket.Config) bool {
			return !bytes.Equal(a.Document(kind.document), b.Document(kind.document))
		}
	}
	switch {
	case !weaker(source, local):
		return true, nil
	case !weaker(local, source):
		r.warnf("the local %s was kept, because it is stricter than the remote's; %s", kind.title, overwriteHint)
		return false, nil
	}
	return false, errs.E(op, errs.Precondition, "the local bucket has a different one; "+overwriteHint)
}

// keepsDeleted reports whether a setting that the local bucket does not have is a copy that the operator
// has deleted, and that must not return. Object Lock and default encryption do, because they only protect.
func (r *settingsRun) keepsDeleted(kind *settingKind, s *setting) bool {
	if s.Digest == "" || r.options.Overwrite || r.keepLocal {
		return false
	}
	return kind.subresource == policySetting || !kind.protects && s.Stored == setLocally
}

// parse returns the configuration that the bucket would have with a document. It ignores the bucket's
// public access block.
func (r *settingsRun) parse(subresource string, document []byte) (*bucket.Config, error) {
	draft := r.store.Draft()
	if subresource == policySetting {
		if err := r.send(draft, blockSetting, nil); err != nil {
			return nil, err
		}
	}
	if err := r.send(draft, subresource, document); err != nil {
		return nil, err
	}
	return bucketIn(draft, r.source.Name).Config, nil
}

func weakerRetention(a, b *bucket.Config) bool {
	x, y, now := a.Retention(), b.Retention(), time.Now()
	return x.Mode < y.Mode || x.From(now).Before(y.From(now))
}

func weakerEncryption(a, b *bucket.Config) bool {
	x, y := cmp.Or(a.Encryption(), &bucket.Encryption{}), cmp.Or(b.Encryption(), &bucket.Encryption{})
	order := []string{"", bucket.AES256, bucket.AWSKMS}
	return slices.Index(order, x.Algorithm) < slices.Index(order, y.Algorithm) ||
		y.KeyID != "" && x.KeyID != y.KeyID || y.NoCustomerKeys && !x.NoCustomerKeys
}

// differentPolicies reports whether two bucket policies differ in more than formatting and order.
func differentPolicies(a, b *bucket.Config) bool {
	return a.Policy() == nil || b.Policy() == nil || !declare.SamePolicy(a.Policy().String(), b.Policy().String())
}

// hasPolicyWithDigest reports whether a bucket has a policy whose text has the given digest.
func hasPolicyWithDigest(c *bucket.Config, digest string) bool {
	return c.Policy() != nil && digestOf([]byte(c.Policy().String())) == digest
}

// isRepairedPolicy reports whether a bucket's policy is the document with the given digest, after the
// server has removed the listing that 0.6.0 implied. That is no change by the operator.
func isRepairedPolicy(b *bucket.Bucket, digest string) bool {
	p := b.Config.Policy()
	return p != nil && digestOf(b.Config.PolicyWithText(declare.WithImpliedListing(b.Name, p.String()))) == digest
}

// differentTags reports whether the tags of two buckets differ in more than their order.
func differentTags(a, b *bucket.Config) bool {
	x, y := a.Tags(), b.Tags()
	return len(x) != len(y) || slices.ContainsFunc(x, func(tag policy.Tag) bool { return !slices.Contains(y, tag) })
}

// settingFailure describes a protective setting that could not be copied.
type settingFailure struct {
	// id identifies the setting and its value at the source, so that the operator's acceptance does not
	// extend to a later value. It contains no space.
	id   string
	text string
}

// fail records that a protective setting could not be copied.
func (r *settingsRun) fail(kind *settingKind, err error) {
	id := kind.subresource + "=" + digestOf(r.documents[kind.subresource])
	if slices.Contains(r.options.Accepted, id) {
		r.notef("an operator opened the bucket without the remote's %s", kind.title)
		return
	}
	r.failures = append(r.failures, settingFailure{id, "the " + kind.title + " cannot be copied: " + errs.Public(err)})
}

func (r *settingsRun) problems() (list []adminapi.KeyProblem) {
	for _, f := range r.failures {
		list = append(list, adminapi.KeyProblem{Problem: f.text})
	}
	return list
}

// updateClosed closes the bucket if a protective setting has failed. Otherwise it opens the bucket, provided
// that all settings were examined. After an error, no object may be copied.
func (r *settingsRun) updateClosed(complete bool) error {
	var ids []string
	for _, f := range r.failures {
		ids = append(ids, f.id)
	}
	slices.Sort(ids)
	b, value := r.local(), strings.Join(ids, " ")
	switch {
	case value == string(b.Config.Document(bucket.ClosedDocument)), !complete && b.Config.Closed(), b.Config.IsClosedByRestore() && value == "":
		return nil
	case value == "":
		return r.Objects.SetBucketConfig(r.ctx, *b, bucket.ClosedDocument, nil)
	}
	return r.Objects.SetBucketConfig(r.ctx, *b, bucket.ClosedDocument, []byte(value))
}

// openBucket accepts the local settings of a closed bucket in place of those that could not be copied.
func (s *service) openBucket(r *http.Request, q *adminapi.ImportOpenRequest) (*adminapi.ImportList, error) {
	ctx := r.Context()
	b, err := s.Objects.LatestBucket(ctx, q.Bucket)
	switch {
	case err != nil:
		return nil, err
	case b.Config.IsClosedByRestore():
		return nil, errs.E(op, errs.Precondition, "a restore closed this bucket: review its access settings, then run `ostraka admin paused resume --open`")
	case !b.Config.Closed():
		return s.report(""), nil
	}
	if remoteName := b.Config.ImportedFrom(); remoteName != "" {
		if err := s.acceptFailures(ctx, remoteName, &b); err != nil {
			return nil, err
		}
	}
	if err := s.Objects.SetBucketConfig(ctx, b, bucket.ClosedDocument, nil); err != nil {
		return nil, err
	}
	s.Logger.Info("an operator opened an imported bucket without some of the remote's settings", "bucket", b.Name)
	s.runner.Wake()
	return s.report(""), nil
}

// acceptFailures keeps later passes from closing a bucket for the reasons for which it is closed now.
func (s *service) acceptFailures(ctx context.Context, remoteName string, b *bucket.Bucket) error {
	return jobs.Update(ctx, s.documents(), remoteName, func(j *job) (*job, error) {
		switch {
		case j == nil:
			return nil, nil
		case j.State == adminapi.ImportFinishing || j.State == adminapi.ImportReleasing:
			return nil, errs.E(op, errs.Precondition, "the import is being finished; try again afterwards")
		case j.State == adminapi.ImportCopying || j.State == adminapi.ImportWaiting:
			j.beginPass(adminapi.ImportCopying) // A running pass has the previous options.
		}
		o := j.Options[b.ID]
		o.Accepted = slices.Compact(slices.Sorted(slices.Values(append(o.Accepted, strings.Fields(string(b.Config.Document(bucket.ClosedDocument)))...))))
		j.setOptions(b.ID, o)
		return j, nil
	})
}
