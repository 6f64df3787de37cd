package object

import (
	"cmp"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/upgrade"
)

// documentFeatures maps a bucket configuration document to the feature that it requires. Every
// member must enforce the document: an older one would, for example, delete locked objects or
// ignore default encryption. A document that is not listed requires upgrade.Documents.
var documentFeatures = map[string]*upgrade.Feature{
	bucket.LockDocument:         upgrade.ObjectLock,
	bucket.UndoWindowDocument:   upgrade.UndoWindow,
	bucket.ImportDocument:       upgrade.Import,
	bucket.IcebergDocument:      upgrade.Iceberg,
	bucket.ClosedDocument:       upgrade.ClosedBuckets,
	bucket.PausedDocument:       upgrade.PausedBuckets,
	bucket.LifecycleDocument:    upgrade.Lifecycle,
	bucket.EncryptionDocument:   upgrade.Encryption,
	bucket.CompressionDocument:  upgrade.Compression,
	bucket.ABACDocument:         upgrade.BucketABAC,
	bucket.WebsiteDocument:      upgrade.Websites,
	bucket.LoggingDocument:      upgrade.AccessLogs,
	bucket.InventoryDocument:    upgrade.Inventories,
	bucket.InventoriedDocument:  upgrade.Inventories,
	bucket.NotificationDocument: upgrade.Notifications,
	bucket.BackfillDocument:     upgrade.Replication,
	bucket.ReplicationDocument:  upgrade.Replication,
}

// documentFeature returns the feature that a bucket configuration document requires.
func documentFeature(document string) *upgrade.Feature {
	return cmp.Or(documentFeatures[document], upgrade.Documents)
}

// requireFeature returns an error of kind Unsupported if the cluster does not support f yet.
func (s *Store) requireFeature(op string, f *upgrade.Feature) error {
	if s.c.Features.Supports(f) {
		return nil
	}
	return f.NotFinalized("object."+op, errs.Unsupported)
}
