package recovery

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
	"github.com/ostraka/ostraka/internal/errs"
)

// lostFilter selects the entries of `lost list` and `lost write-off`.
type lostFilter struct {
	bucket, prefix string
	sawBucket      bool // An entry belongs to the bucket, which may have been deleted since.
}

func (f *lostFilter) flags(c *cobra.Command) {
	c.Flags().StringVar(&f.bucket, "bucket", "", "select only the entries of the bucket `NAME`")
	c.Flags().StringVar(&f.prefix, "prefix", "", "select only the keys that start with `PREFIX`")
}

func (f *lostFilter) isSet() bool { return f.bucket != "" || f.prefix != "" }

// eachPage calls visit with the selected entries of each page. It fails if the filter names a bucket
// that does not exist, so that a typing error does not look like a bucket without losses.
func (f *lostFilter) eachPage(ctx context.Context, e *cli.Endpoint, verify bool, visit func(*adminapi.LostPage) error) error {
	err := eachLostPage(ctx, e, verify, func(page *adminapi.LostPage) error {
		page.Entries = f.selectFrom(page.Entries)
		return visit(page)
	})
	if err != nil || f.bucket == "" || f.sawBucket {
		return err
	}

	api, err := e.Client()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, cli.AdviceTimeout)
	defer cancel()
	// A storage node, or a cluster without a quorum, may be unable to tell. The list is valid anyway.
	if exists, err := api.BucketExists(ctx, f.bucket); err == nil && !exists {
		return errs.E("admin", errs.NotFound, fmt.Sprintf("--bucket %q matches no bucket; check the name, or omit the flag", f.bucket))
	}
	return nil
}

func (f *lostFilter) selectFrom(entries []adminapi.LostEntry) []adminapi.LostEntry {
	var selected []adminapi.LostEntry
	for _, x := range entries {
		if f.bucket != "" && x.Bucket != f.bucket {
			continue
		}
		f.sawBucket = true
		if strings.HasPrefix(x.Key, f.prefix) {
			selected = append(selected, x)
		}
	}
	return selected
}

// String returns the filter as flags.
func (f *lostFilter) String() string {
	var flags []string
	if f.bucket != "" {
		flags = append(flags, fmt.Sprintf("--bucket %q", f.bucket))
	}
	if f.prefix != "" {
		flags = append(flags, fmt.Sprintf("--prefix %q", f.prefix))
	}
	return strings.Join(flags, " ")
}
