package rewind

import (
	"context"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/crypt"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/object/sse"
	"github.com/ostraka/ostraka/s3api"
)

const pageKeys = 500

var errCustomerKey = errs.E(op, errs.Precondition,
	"restoring this version requires copying its data, but the server does not have its SSE-C key; restore it with CopyObject")

// page rewinds the next pageKeys keys after the given one.
func (s *service) page(ctx context.Context, j *job, a *access, after string, dryRun bool) (object.RewindPage, error) {
	b := a.bucket
	place := func(of *object.Info) sse.Place { return sse.Place{Bucket: b.ID, BucketAs: b.Name, Key: of.Key} }
	block, _ := b.Config.PublicAccessBlock()
	r := object.Rewind{
		To: j.Status.To, Started: j.Status.Started, Prefix: j.Status.Prefix, DeleteNewer: j.Status.DeleteNewer, DryRun: dryRun,
		Times: timesByName[j.Status.Times], CheckTimes: j.Checking && !dryRun,
		BlockPublicACLs: block.Or(s.IAM.PublicAccessBlock(b.Owner)).BlockPublicACLs,
		Authorize: func(key string, source, restored *object.Info) error {
			return a.allowChange(ctx, key, source, restored)
		},
	}
	r.Invert = object.InverterFunc(func(ctx context.Context, of *object.Info, t metadata.Transform, size int64) (object.Inverse, error) {
		if t.Kind == object.TransformCompression {
			return s.Compression.Open(t, size)
		}
		settings, err := sse.Parse(of.Encryption)
		if err != nil {
			return nil, err
		}
		return s.Encryption.Decrypt(ctx, place(of), settings, crypt.Key{}, t, size)
	})
	r.Form = func(of *object.Info) ([]object.Transform, bool, error) {
		settings, err := sse.Parse(of.Encryption)
		switch {
		case err != nil:
			return nil, false, err
		case settings == nil && b.Config.Compresses():
			return []object.Transform{s.Compression.Transform()}, false, nil
		case settings == nil:
			return nil, false, nil
		case settings.Method == sse.Customer:
			return nil, false, errCustomerKey
		}
		step, err := s.Encryption.Encrypt(ctx, place(of), settings, crypt.Key{})
		return []object.Transform{step}, settings.Method != sse.S3, err
	}
	c := &a.caller
	events := object.ByRequest(ctx, &object.Request{
		Principal: s3api.PrincipalID(&c.Identity), AccessKey: c.Identity.AccessKeyID,
		Address: c.value("aws:SourceIp"), Region: c.value("aws:RequestedRegion"), UserAgent: c.value("aws:UserAgent"),
	})
	return r.Page(events, s.Engine.Objects, *b, after, pageKeys)
}

// summarize counts results, and describes all keys except the unchanged ones.
func summarize(results []object.RewindResult) (counts admin.RewindCounts, keys []admin.RewindKey) {
	keys = []admin.RewindKey{}
	for _, result := range results {
		k := admin.RewindKey{Key: result.Key, VersionID: result.VersionID}
		switch result.Outcome {
		case object.RewindUnchanged:
			counts.Unchanged++
			continue
		case object.RewindRestored:
			k.Outcome = admin.RewindRestored
			counts.Restored++
			if counts.RestoredBytes += result.Size; result.Copied {
				counts.CopiedBytes += result.Size
			}
		case object.RewindDeleted:
			k.Outcome = admin.RewindDeleted
			counts.Deleted++
		case object.RewindNoVersion:
			k.Outcome = admin.RewindNoVersion
			counts.NoVersion++
		case object.RewindSkipped:
			k.Outcome = admin.RewindSkipped
			counts.Skipped++
		case object.RewindFailed:
			k.Outcome, k.Error = admin.RewindKeyFailed, errs.Public(result.Err)
			counts.Failed++
		}
		keys = append(keys, k)
	}
	return counts, keys
}
