package doctor

import (
	"cmp"
	"slices"
	"strings"
)

// drive returns what is known about the location of a drive.
func (d *diagnosis) drive(num uint16) Drive {
	for _, list := range [][]Drive{d.Offline, d.FailingDrives, d.Drives} {
		if i := slices.IndexFunc(list, func(drive Drive) bool { return drive.Number == num }); i >= 0 {
			return list[i]
		}
	}
	return Drive{Number: num}
}

// location returns a name such as "drive 3 at /mnt/d3 on node n1", or "node n1" if the drive's node
// is offline.
func (drive Drive) location() string {
	if drive.Node.Offline != "" {
		return "node " + drive.Node.Name
	}
	return outage{drive}.String()
}

// locations returns the value of Diagnosis.Locations.
func (d *diagnosis) locations() map[uint16]string {
	names := map[uint16]string{}
	for _, x := range d.findings {
		for _, num := range x.Drives {
			names[num] = d.drive(num).location()
		}
	}
	return names
}

// nameDrives names a single drive with its path, and several drives by their numbers.
func (d *diagnosis) nameDrives(drives []uint16) string {
	if len(drives) == 1 {
		return d.drive(drives[0]).location()
	}
	return numbered(drives)
}

// statingOffline returns a clause such as "Nodes n1, n2 and drive 5 are offline".
func statingOffline(outages []outage) string {
	if len(outages) == 1 {
		return capitalized(outages[0].String()) + " is offline"
	}
	var nodes, parts []string
	var drives []uint16
	for _, o := range outages {
		if o.isNode() {
			nodes = append(nodes, o[0].Node.Name)
		} else {
			drives = append(drives, o[0].Number)
		}
	}
	if len(nodes) > 0 {
		parts = append(parts, named("node", nodes))
	}
	if len(drives) > 0 {
		parts = append(parts, numbered(drives))
	}
	return capitalized(cmp.Or(strings.Join(parts, " and "), "drives")) + " are offline"
}

// capitalized requires text to start with an ASCII letter.
func capitalized(text string) string { return strings.ToUpper(text[:1]) + text[1:] }

// topics has a noun phrase for each code that causes alerts about a condition.
var topics = map[string]string{
	ClockSkewed:            "the clock difference",
	ClockWrong:             "the wrong clock",
	NodeUnreachable:        "the network fault between nodes",
	ConnectionsFailing:     "the failure of new connections",
	HistoriesDiverged:      "the divergence of the nodes' configurations",
	NoLeader:               "the block on changes to buckets and users",
	TooManyOffline:         "the outage of too many drives",
	LossNotAccepted:        "the outage of keys on retired drives",
	HealingPaused:          "the pause of healing",
	DatabaseDamaged:        "the damage to a drive's database",
	DriveOffline:           "the drive outage",
	NodeOffline:            "the node outage",
	DriveFailing:           "the drive fault",
	PlanNeedsSpace:         "the lack of space for the layout plan",
	RecodingNeedsSpace:     "the lack of space for re-encoding",
	DrivesFull:             "the lack of free space",
	RebuildBlocked:         "the blocked rebuild",
	PartitionsBlocked:      "the outage of some keys during a switch to new drives",
	NotReady:               "the outage of S3 requests",
	ClockJumped:            "the delay of lifecycle rules",
	LockTimeAhead:          "the error of the Object Lock clock",
	UndoWindowChanging:     "the wait for a change of an undo window",
	ServerTokenExposed:     "the exposure of the server token",
	ObjectsLost:            "the report of lost objects",
	WritesLost:             "the report of lost writes",
	KMSKeyChanged:          "the mismatch of a key in Vault",
	KeysMissing:            "the lack of encryption keys",
	BucketsPrivate:         "the restriction of restored buckets",
	BucketsPaused:          "the pause of replication and lifecycle rules",
	KeyHasFullAccess:       "the review of access keys",
	PublicACLsIgnored:      "the review of public ACLs",
	ImportDeletionsHeld:    "the hold on an import's deletions",
	NodeNotRemoved:         "the outage of a node without drives",
	GatewayOffline:         "the gateway outage",
	DrivesAlmostFull:       "the shortage of free space",
	QuotaFull:              "the rejection of uploads by a quota",
	RepairsFailing:         "the failure of repairs",
	DriveDamageRepeats:     "the repeated damage on a drive",
	WorkStalled:            "the stall of background work",
	ReplicationBehind:      "the replication backlog",
	CertificateExpiring:    "the expiry of a certificate",
	ReplicationIncomplete:  "the loss of replicated copies",
	DeliveryFailing:        "the delivery failure",
	EventsDropped:          "the loss of event notifications",
	ImportLateWrites:       "the writing to an import's source",
	ReplicationNotStarted:  "the pause of the replication from MinIO",
	ProtectionNotConverted: "the review of the unconverted rules",
	ImportFailing:          "the import failure",
	LDAPFailing:            "the LDAP outage",
	ControlPlaneAlmostFull: "the shortage of space for users and buckets",
	MemoryLow:              "the shortage of memory",
	RestartPending:         "the pending restart",
	AuditLogFailing:        "the failure of the audit log",
	LogFailing:             "the failure of a log",
	MasterKeyFileUnusable:  "the fault of the master key file",
	StartFileUnusable:      "the fault of a file for the next start",
	KMSFailing:             "the KMS outage",
	ACMEFailing:            "the failure to renew the HTTPS certificate",
	OIDCFailing:            "the outage of an OpenID Connect provider",
	TraceExportFailing:     "the failure of the trace export",
	SparePending:           "the wait for a hot spare",
	BackupFailing:          "the failure of automatic backups",
	PasswordWellKnown:      "the use of a well-known root password",
	DriveOnUnion:           "the use of a union file system",
	DriveEphemeral:         "the lack of a lasting volume",
	CrashLoop:              "the series of crashes",
	WarningRepeats:         "the series of warnings in the log",
	Repairing:              "the failure of requests during repairs",
}

// Topic returns a noun phrase for a code, such as "the drive outage". Unlike a summary, it does not
// state that the problem exists, so it can refer to one that has ended.
func Topic(code string) string {
	if topic, ok := topics[code]; ok {
		return topic
	}
	return `the problem "` + strings.ToLower(strings.ReplaceAll(code, "_", " ")) + `"`
}
