package iceberg

import (
	"cmp"
	"context"
	"crypto/rand"
	"net/http"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/feature"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/object"
)

// This file turns buckets into warehouses and back.

// findBucket returns the latest revision of a bucket.
func (s *Service) findBucket(ctx context.Context, name string) (bucket.Bucket, error) {
	if name == "" {
		return bucket.Bucket{}, errs.E(op, errs.Invalid, "the name of the bucket is required")
	}
	if err := s.Control.Refresh(ctx); err != nil {
		return bucket.Bucket{}, err
	}
	return s.Engine.Objects.HeadBucket(ctx, name)
}

func (s *Service) status(r *http.Request) (*adminapi.IcebergStatus, error) {
	return s.describe(r.Context(), r.URL.Query().Get("bucket"))
}

func (s *Service) describe(ctx context.Context, name string) (*adminapi.IcebergStatus, error) {
	b, err := s.findBucket(ctx, name)
	if err != nil {
		return nil, err
	}
	status := &adminapi.IcebergStatus{Bucket: name, State: adminapi.IcebergDisabled, Path: MountPath}
	w := s.open(b)
	if !b.Config.IsWarehouse() {
		if b.Config.ReservesIcebergPrefix() {
			status.State = adminapi.IcebergEnabling
		}
		status.PrefixInUse, err = w.hasObjects(ctx, bucket.IcebergPrefix)
		return status, err
	}
	status.State = adminapi.IcebergEnabled
	for _, prefix := range []string{namespacePrefix, tablePrefix, purgePrefix} {
		counts := map[kind]*int{kindNamespace: &status.Namespaces, kindTable: &status.Tables, kindView: &status.Views, kindPurge: &status.Purges}
		err = cmp.Or(err, w.scanNames(ctx, prefix, "", func(r *record) bool {
			if status.PrefixInUse = true; r.Value != nil && counts[r.Value.Kind] != nil {
				*counts[r.Value.Kind]++
			}
			return true
		}))
	}
	return status, err
}

func (s *Service) serveEnable(r *http.Request, q *adminapi.IcebergEnableRequest) (*adminapi.IcebergStatus, error) {
	warnings, err := s.enable(r.Context(), q.Bucket, q.Adopt)
	if err != nil {
		return nil, err
	}
	status, err := s.describe(r.Context(), q.Bucket)
	if err == nil {
		status.Warnings = warnings
	}
	return status, err
}

func (s *Service) serveDisable(r *http.Request, q *adminapi.IcebergDisableRequest) (*adminapi.IcebergStatus, error) {
	if err := s.Set(r.Context(), q.Bucket, false); err != nil {
		return nil, err
	}
	return s.describe(r.Context(), q.Bucket)
}

// Set enables or disables the catalog of a bucket. It never adopts existing state.
func (s *Service) Set(ctx context.Context, name string, on bool) error {
	if on {
		_, err := s.enable(ctx, name, false)
		return err
	}
	b, err := s.findBucket(ctx, name)
	if err != nil {
		return err
	}
	// The fence runs even if the catalog is disabled already, because an earlier call may have failed.
	_, err = object.SetCatalogState(ctx, s.Engine.Objects, b, func([]byte) ([]byte, error) { return nil, nil })
	return err
}

// DraftSetter returns the counterpart of Set for a dry run, which changes only the given draft.
func (s *Service) DraftSetter(draft feature.Env) func(ctx context.Context, name string, on bool) error {
	return func(ctx context.Context, name string, on bool) error {
		b, err := draft.Engine.Objects.HeadBucket(ctx, name)
		var state []byte
		if on {
			state = []byte(bucket.IcebergEnabled)
		}
		if live, ok := s.Control.State().Bucket(name); ok && err == nil && on && live.ID == b.ID {
			err = s.checkUnused(ctx, live)
		}
		if err != nil {
			return err
		}
		return draft.Engine.Objects.SetBucketConfig(ctx, b, bucket.IcebergDocument, state)
	}
}

// enable first protects the reserved prefix, then examines it, and finally opens the catalog.
func (s *Service) enable(ctx context.Context, name string, adopt bool) (warnings []string, err error) {
	b, err := s.findBucket(ctx, name)
	if err != nil || b.Config.IsWarehouse() {
		return nil, err
	}
	if !adopt { // Check before the bucket's other users are disturbed.
		if err := s.checkUnused(ctx, b); err != nil {
			return nil, err
		}
	}
	if s.Rewinding(&b) {
		return nil, errs.E(op, errs.Precondition, "the bucket is being rewound: wait for the rewind to finish, or cancel it")
	}
	attempt := "enabling " + rand.Text()
	concurrent := errs.E(op, errs.Precondition, "another request has enabled or disabled the catalog at the same time: check its status")
	finish := func(ctx context.Context, state []byte) error {
		_, err := object.SetCatalogState(ctx, s.Engine.Objects, b, func(current []byte) ([]byte, error) {
			if string(current) != attempt {
				return nil, concurrent
			}
			return state, nil
		})
		return err
	}
	protected, err := object.SetCatalogState(ctx, s.Engine.Objects, b, func(current []byte) ([]byte, error) {
		if string(current) == bucket.IcebergEnabled {
			return nil, concurrent
		}
		return []byte(attempt), nil
	})
	if err == nil && adopt {
		warnings, err = s.open(protected).adopt(ctx)
	} else if err == nil {
		err = s.checkNoState(ctx, protected)
	}
	if err != nil {
		_ = finish(context.WithoutCancel(ctx), nil) // If this fails, the status shows the interrupted attempt.
		return nil, err
	}
	return warnings, finish(ctx, []byte(bucket.IcebergEnabled))
}

// checkUnused returns an error if a bucket has catalog state or replicas. A bucket has no record of the
// sites that replicate to it, so this examines all of its versions.
func (s *Service) checkUnused(ctx context.Context, b bucket.Bucket) error {
	if err := s.checkNoState(ctx, b); err != nil {
		return err
	}
	found, err := object.HasReplicas(ctx, s.Engine.Objects, b)
	if err != nil || !found {
		return err
	}
	return errs.E(op, errs.Precondition, "the bucket contains replicas, and a warehouse accepts no replication: "+
		"remove the rule at the source, then run `ostraka admin iceberg enable --adopt "+b.Name+"`")
}

// checkNoState returns an error if a bucket has objects under the reserved prefix.
func (s *Service) checkNoState(ctx context.Context, b bucket.Bucket) error {
	used, err := s.open(b).hasObjects(ctx, bucket.IcebergPrefix)
	if err != nil || !used {
		return err
	}
	return errs.E(op, errs.Precondition, "the bucket has objects under "+bucket.IcebergPrefix+
		": to verify and take over an earlier catalog, run `ostraka admin iceberg enable --adopt "+b.Name+"`; otherwise delete them")
}
