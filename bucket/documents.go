package bucket

import (
	"bytes"
	"slices"

	"github.com/ostraka/ostraka/internal/upgrade"
	"github.com/ostraka/ostraka/placement"
)

// Declaration states how the rest of the server treats one bucket document. To add a document, see
// "Adding a bucket setting" in docs/internals/extending.md.
type Declaration struct {
	// Name is the key under which the document is stored.
	Name string
	// Requires is the feature that the cluster must support before the document can be set. Every
	// node must enforce the document: an older one would, for example, delete locked objects. It is
	// nil if every supported release has the document.
	Requires *upgrade.Feature
	// Fence specifies whether a change stops the writes that started with the previous value.
	Fence Fence
	// Backup specifies how the document is backed up.
	Backup Backup

	// AppliedBeforeBody is set if a write applies the setting before it reads the request body. If
	// the setting turns out to be outdated, the write fails instead of continuing. Default
	// encryption does not need this, because the object store detects its changes itself.
	AppliedBeforeBody bool
	// DecidesRequests is set if the document's purpose is to decide client requests. The revision
	// check stops a request that would use an old value, so a change does not wait for a silent
	// gateway. Do not set it for a document that directs background work, which has no such check.
	DecidesRequests bool
	// Charge specifies how an S3 request that sets the document counts against the account's limit.
	Charge Charge
	// WhyNotInState is the reason why the declared state and its export omit the document. It is
	// empty if they include the document.
	WhyNotInState string
}

// Fence specifies when the change of a document starts a new bucket epoch. Once the drives are
// fenced at that epoch, they reject the writes of processes that have not seen the change.
//
// Every node computes the epoch when it applies the Raft log. Never change the Fence of a released
// document, unless the change depends on a new cluster version.
type Fence uint8

const (
	// NoFence means that the document never starts an epoch.
	NoFence Fence = iota + 1
	// FenceSetting is for a setting that decides what a write stores. A different value starts an
	// epoch, and the object store then fences the drives.
	FenceSetting
	// FenceReplication is for replication rules. Every update starts an epoch, and the object store
	// fences the drives if the bucket then has rules.
	FenceReplication
	// FenceByFeature means that every update starts an epoch, and that the feature that owns the
	// document fences the drives.
	FenceByFeature
)

// Backup specifies how a document is backed up. A backup of the control plane contains every
// document. The recovery files on the drives contain only some.
type Backup uint8

const (
	// BackupOnly means that a recovery file contains only a digest of the document.
	BackupOnly Backup = iota + 1
	// InRecoveryFile means that a recovery file contains the document. Use it if objects must not
	// be written or deleted without the setting.
	InRecoveryFile
	// NotRestored is like InRecoveryFile, for a document that describes work of the cluster that
	// wrote it. Restoring a backup into a running cluster does not copy it.
	NotRestored
)

// Charge specifies how a document counts against the configuration limit of the bucket's account.
type Charge uint8

const (
	// ChargeAlways rejects growth above the limit. It is the default.
	ChargeAlways Charge = iota
	// ChargeAsRestriction is for a document that can protect objects. A change is accepted even if
	// the account is above its limit.
	ChargeAsRestriction
	// ChargeNever is for a protective document of a small, fixed size. The limit is not checked.
	ChargeNever
)

// RateLimitDocument is the name of the document that stores the bucket's rate limit as JSON.
const RateLimitDocument = "rate-limit"

// declarations has one entry for each bucket document. Add new entries at the end, because the
// digests in recovery files depend on the order of the BackupOnly entries.
var declarations = []Declaration{
	{
		Name:            PolicyDocument,
		Fence:           NoFence,
		Backup:          BackupOnly,
		DecidesRequests: true,
	},
	{
		Name:            ACLDocument,
		Fence:           NoFence,
		Backup:          BackupOnly,
		DecidesRequests: true,
		Charge:          ChargeAsRestriction,
	},
	{
		Name:              OwnershipDocument,
		Fence:             NoFence,
		Backup:            BackupOnly,
		AppliedBeforeBody: true,
		DecidesRequests:   true,
		Charge:            ChargeNever,
	},
	{
		Name:              PublicAccessBlockDocument,
		Fence:             NoFence,
		Backup:            BackupOnly,
		AppliedBeforeBody: true,
		DecidesRequests:   true,
		Charge:            ChargeNever,
	},
	{
		Name:            CORSDocument,
		Fence:           NoFence,
		Backup:          BackupOnly,
		DecidesRequests: true,
	},
	{
		Name:            WebsiteDocument,
		Fence:           NoFence,
		Backup:          BackupOnly,
		DecidesRequests: true,
	},
	{
		Name:            TagsDocument,
		Fence:           NoFence,
		Backup:          BackupOnly,
		DecidesRequests: true,
	},
	{
		Name:            ABACDocument,
		Fence:           NoFence,
		Backup:          BackupOnly,
		DecidesRequests: true,
		Charge:          ChargeNever,
	},
	{
		Name:   LifecycleDocument,
		Fence:  NoFence,
		Backup: BackupOnly,
	},
	{
		Name:   NotificationDocument,
		Fence:  NoFence,
		Backup: BackupOnly,
	},
	{
		Name:   LoggingDocument,
		Fence:  NoFence,
		Backup: BackupOnly,
	},
	{
		Name:   InventoryDocument,
		Fence:  NoFence,
		Backup: BackupOnly,
	},
	{
		Name:          InventoriedDocument,
		Fence:         NoFence,
		Backup:        InRecoveryFile,
		WhyNotInState: "the server records when it generated each report",
	},
	{
		Name:            LockDocument,
		Fence:           FenceSetting,
		Backup:          InRecoveryFile,
		DecidesRequests: true,
		Charge:          ChargeNever,
	},
	{
		Name:            EncryptionDocument,
		Fence:           FenceSetting,
		Backup:          InRecoveryFile,
		DecidesRequests: true,
		Charge:          ChargeAsRestriction,
	},
	{
		Name:   UndoWindowDocument,
		Fence:  FenceSetting,
		Backup: InRecoveryFile,
	},
	{
		Name:              CompressionDocument,
		Fence:             NoFence,
		Backup:            InRecoveryFile,
		AppliedBeforeBody: true,
	},
	{
		Name:   QuotaDocument,
		Fence:  NoFence,
		Backup: InRecoveryFile,
	},
	{
		Name:   RateLimitDocument,
		Fence:  NoFence,
		Backup: InRecoveryFile,
	},
	{
		Name:   MFADeleteDocument,
		Fence:  NoFence,
		Backup: InRecoveryFile,
	},
	{
		Name:   AccelerateDocument,
		Fence:  NoFence,
		Backup: InRecoveryFile,
	},
	{
		Name:   ReplicationDocument,
		Fence:  FenceReplication,
		Backup: InRecoveryFile, // Changes must be marked even while replication is paused.
	},
	{
		Name:          BackfillDocument,
		Fence:         NoFence,
		Backup:        NotRestored,
		WhyNotInState: "replication records its own progress",
	},
	{
		Name:   IcebergDocument,
		Fence:  FenceByFeature,
		Backup: InRecoveryFile,
	},
	{
		Name:          ImportDocument,
		Fence:         FenceByFeature,
		Backup:        NotRestored,
		WhyNotInState: "it exists only while an import runs",
	},
	{
		Name:          ClosedDocument,
		Fence:         NoFence,
		Backup:        InRecoveryFile,
		WhyNotInState: "an import or a restore sets it until the operator has reviewed the bucket",
	},
	{
		Name:          PausedDocument,
		Fence:         NoFence,
		Backup:        InRecoveryFile,
		WhyNotInState: "a recovery or a migration sets it until the operator has reviewed the bucket",
	},
	{
		Name:          placement.NoReduced,
		Fence:         NoFence,
		Backup:        InRecoveryFile,
		WhyNotInState: "it describes the stored objects",
	},
	{
		Name:            ACLUpgradeDocument,
		Fence:           NoFence,
		Backup:          InRecoveryFile,
		DecidesRequests: true, // It changes together with the public access block.
		Charge:          ChargeNever,
		WhyNotInState:   "the server records the progress of an upgrade",
	},
	{
		Name:          MigrationDocument,
		Fence:         NoFence,
		Backup:        InRecoveryFile,
		WhyNotInState: "an import or a conversion sets it until the operator has acknowledged it",
	},
}

// Declarations returns the declarations of all bucket documents, in a fixed order. The caller must
// not modify them.
func Declarations() []Declaration { return declarations }

// DeclarationOf returns the declaration of the named document. A document that this build does not
// declare is stored and backed up, but has no other effect.
func DeclarationOf(name string) Declaration {
	i := slices.IndexFunc(declarations, func(d Declaration) bool { return d.Name == name })
	if i < 0 {
		return Declaration{Name: name, Fence: NoFence, Backup: InRecoveryFile}
	}
	return declarations[i]
}

// DocumentStartsEpoch reports whether setting the named document to value starts a new epoch of b,
// in a cluster with the given features. A nil value removes the document.
func (b *Bucket) DocumentStartsEpoch(name string, value []byte, features upgrade.Gate) bool {
	declaration := DeclarationOf(name)
	switch declaration.Fence {
	case FenceSetting:
		old := b.Config.Document(name)
		changed := !bytes.Equal(old, value) || (old == nil) != (value == nil)
		return changed && b.SettingStartsEpoch()
	case FenceReplication, FenceByFeature:
		return features.Supports(declaration.Requires)
	default:
		return false
	}
}

// SettingStartsEpoch reports whether b starts a new epoch if a setting changes that decides what a
// write stores. A deletion in progress keeps its epoch, and starts a new one if it is canceled.
func (b *Bucket) SettingStartsEpoch() bool { return !b.Deleting }
