package rewind

import (
	"cmp"
	"context"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/crypt"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/object/sse"
	"github.com/ostraka/ostraka/object/transforms"
	"github.com/ostraka/ostraka/policy"
	"github.com/ostraka/ostraka/s3api"
)

const pageKeys = 500

var errCustomerKey = errs.E(op, errs.Precondition,
	"restoring this version requires copying its data, but the server does not have its SSE-C key; restore it with CopyObject")

// page rewinds the next pageKeys keys after the given one.
func (s *service) page(ctx context.Context, j *job, a *access, after string, dryRun bool) (object.RewindPage, error) {
	b := a.bucket
	block, _ := b.Config.PublicAccessBlock()
	r := object.Rewind{
		To: j.Status.To, Started: cmp.Or(j.KeepSince, j.Status.Started), Prefix: j.Status.Prefix, DeleteNewer: j.Status.DeleteNewer, DryRun: dryRun,
		Times: timesByName[j.Status.Times], CheckTimes: j.Checking && !dryRun,
		BlockPublicACLs: block.Or(s.IAM.PublicAccessBlock(b.Owner)).BlockPublicACLs,
		Authorize: func(key string, source, restored *object.Info) error {
			return a.allowChange(ctx, key, source, restored)
		},
	}
	codec := transforms.Codec{Compression: s.Compression, Encryption: s.Encryption}
	r.Invert = codec.Inverter(b)
	r.Form = func(of *object.Info) ([]object.Transform, bool, error) {
		settings, err := sse.Parse(of.Encryption)
		switch {
		case err != nil:
			return nil, false, err
		case settings != nil && settings.Method == sse.Customer:
			return nil, false, errCustomerKey
		}
		steps, err := codec.ForWrite(ctx, b, of.Key, settings, crypt.Key{})
		return steps, settings != nil && settings.Method != sse.S3, err
	}
	c := &a.caller
	events := object.ByRequest(ctx, &object.Request{
		Principal: s3api.PrincipalID(&c.Identity), AccessKey: c.Identity.AccessKeyID,
		Address: policy.LastKnownAddress(c.value("aws:SourceIp")), Region: c.value("aws:RequestedRegion"), UserAgent: c.value("aws:UserAgent"),
	})
	return r.Page(events, s.Engine.Objects, *b, after, pageKeys)
}

// summarize counts results, and describes all keys except the unchanged ones.
func summarize(results []object.RewindResult) (counts adminapi.RewindCounts, keys []adminapi.RewindKey) {
	keys = []adminapi.RewindKey{}
	for _, result := range results {
		k := adminapi.RewindKey{Key: result.Key, VersionID: result.VersionID}
		switch result.Outcome {
		case object.RewindUnchanged:
			counts.Unchanged++
			continue
		case object.RewindRestored:
			k.Outcome = adminapi.RewindRestored
			counts.Restored++
			if counts.RestoredBytes += result.Size; result.Copied {
				counts.CopiedBytes += result.Size
			}
		case object.RewindDeleted:
			k.Outcome = adminapi.RewindDeleted
			counts.Deleted++
		case object.RewindNoVersion:
			k.Outcome = adminapi.RewindNoVersion
			counts.NoVersion++
		case object.RewindSkipped:
			k.Outcome = adminapi.RewindSkipped
			counts.Skipped++
		case object.RewindFailed:
			k.Outcome, k.Error = adminapi.RewindKeyFailed, errs.Public(result.Err)
			counts.Failed++
		}
		keys = append(keys, k)
	}
	return counts, keys
}
