package remote

import "context"

// CheckTags requests the tags of a version whose headers show none. The error is of kind Unsupported
// if the remote does not implement tags, and Denied if the credentials may not read them.
func (b *Bucket) CheckTags(ctx context.Context, v *Version) error {
	_, err := b.tags(ctx, v)
	return err
}
