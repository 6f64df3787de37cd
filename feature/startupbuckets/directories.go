package startupbuckets

import (
	"context"
	"errors"
	"path/filepath"
	"sync"
	"syscall"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/engine/machine"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/s3api"
)

// Directories is an s3api.Store that creates a bucket for each empty directory in the drive, as
// scripts for MinIO expect. It looks for directories whenever a request could notice a missing bucket.
type Directories struct {
	s3api.Store
	creator Creator

	mu sync.Mutex // held while directories are adopted
	// handled contains the directories that remain, because their names are invalid or they cannot be
	// removed. They are ignored until the next start, so that their buckets can be deleted.
	handled map[string]bool
}

// NewDirectories returns a Directories that wraps store.
func NewDirectories(store s3api.Store, creator Creator) *Directories {
	return &Directories{Store: store, creator: creator, handled: map[string]bool{}}
}

// Adopt creates the buckets. It then removes each directory, so that a bucket that a client deletes
// does not return.
func (d *Directories) Adopt(ctx context.Context) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	paths, err := machine.BucketDirectories(d.creator.Settings)
	if err != nil {
		return errs.Wrap("server", err)
	}
	for _, path := range paths {
		if d.handled[path] || d.creator.IsMinIOBucket(filepath.Base(path)) {
			continue
		}
		exists, err := d.creator.ensureBucket(ctx, config.StartupBucket{Name: filepath.Base(path), Source: path})
		if err != nil {
			return err
		}
		if !exists || syscall.Rmdir(path) != nil { // Removal fails if the directory has gained an entry.
			d.handled[path] = true
		}
	}
	return nil
}

// adoptForRequest is like Adopt, but only logs a failure. The request does not depend on it.
func (d *Directories) adoptForRequest(ctx context.Context) {
	if err := d.Adopt(ctx); err != nil {
		d.creator.Log.Debug("failed to create the buckets of empty directories", "err", err)
	}
}

func (d *Directories) HeadBucket(ctx context.Context, name string) (bucket.Bucket, error) {
	b, err := d.Store.HeadBucket(ctx, name)
	if !errors.Is(err, object.ErrNoSuchBucket) || object.IsViewName(name) {
		return b, err
	}
	d.adoptForRequest(ctx)
	return d.Store.HeadBucket(ctx, name)
}

func (d *Directories) ListBuckets(ctx context.Context, owner string) ([]bucket.Bucket, error) {
	d.adoptForRequest(ctx)
	return d.Store.ListBuckets(ctx, owner)
}

func (d *Directories) DeleteBucket(ctx context.Context, b bucket.Bucket) error {
	d.adoptForRequest(ctx)
	return d.Store.DeleteBucket(ctx, b)
}
