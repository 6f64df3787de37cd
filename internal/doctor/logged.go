package doctor

import "strings"

// These are the reasons why a warning needs no finding, however often it is logged.
const (
	byOperator     = "it records the result of an operator's command"
	byClient       = "a client, a tenant or any host on the network can cause it, and the server works correctly"
	selfCorrecting = "the server corrects or tolerates the cause, and other findings report any lasting effect"
)

// explainedWarnings lists the log messages that do not become WARNING_REPEATS, by their first words. The
// key is the code of a more specific finding, or a reason for having none.
var explainedWarnings = map[string][]string{
	DriveOffline: {
		"drive is still offline",
		"drive went offline",
	},
	DriveFailing: {
		"drive is hung",
		"the file system of a drive has become read-only",
	},
	DatabaseDamaged: {
		"records in the metadata database are damaged",
		"cannot rebuild a damaged metadata database",
	},
	NodeOffline: {
		"some nodes or drives of the cluster are offline",
		"no node responds to gossip at this address",
	},
	ObjectsLost: {
		"data is lost: too few intact shards remain",
		"the integrity check found damage that cannot be repaired yet",
	},
	KeysMissing: {
		"the integrity check found encrypted data whose key is missing",
	},
	DriveDamageRepeats: {
		"found a damaged shard",
		"a scrub found a damaged shard",
	},
	RebuildBlocked: {
		"the drive replacement is blocked",
	},
	CertificateExpiring: {
		"the HTTPS certificate ",
	},
	DeliveryFailing: {
		"replication is failing",
		"notification delivery failed",
	},
	EventsDropped: {
		"dropped notification events",
	},
	ImportDeletionsHeld: {
		"an import holds back deletions",
	},
	ConfigNotApplied: { // These messages can quote the file.
		"declared state: ",
		"failed to reload the declared state",
		"failed to apply parts of the declared state",
	},
	AuditLogFailing: {
		"failed to write an entry to the audit log",
		"dropped audit log entries",
	},
	KMSFailing: { // Depending on its kind, the problem can also have one of the other codes of the key monitor.
		"a problem with an encryption key or certificate needs attention",
	},
	TraceExportFailing: {
		"dropped traces: ",
	},
	ACMEFailing: {
		"failed to obtain an HTTPS certificate",
	},
	BackupFailing: {
		"failed to write an automatic backup",
	},
	RecoveryFileOutdated: {
		"failed to update a drive's recovery file",
	},
	SparePending: {
		"cannot replace a failed drive with a hot spare",
	},
	MaintenanceWindowShort: {
		"the maintenance window is too short",
	},
	RequestsRejected: {
		"this server recently rejected ",
	},
	AlertsFailing: {
		"failed to deliver an alert or heartbeat",
	},
	byOperator: {
		"an operator ",
		"applied a layout plan",
		"reverted a layout plan",
		"started a drive replacement",
		"force-removed drives",
		"rotated the master key",
		"the root keys were replaced",
		"the restore skipped an item",
		"closed connections to removed nodes",
		"a policy behaves differently in Ostraka",
		"an import pass ended with problems",
		"some changed settings take effect only after a restart",
	},
	byClient: {
		"LDAP sign-in denied",
		"sign-in blocked",
		"sign-in failed",
		"failed to read a session token",
		"response aborted",
		"rejected a join request",
		"too many failed join attempts",
		"rejected a connection from a node",
		"failed to accept a connection from a node",
		"rejected gossip encrypted with a different key",
		"a client has changed a key at the replication destination",
		"a key keeps changing at the replication destination",
		"rejected connections: the connection limit is reached",
		"failed to fetch the identity provider's signing keys",
		"request denied: failed to determine the caller's permissions",
		"failed to forward an IAM or STS request to a node",
		"failed to generate an inventory report",
		"dropped bucket access log entries",
		"failed to purge a dropped Iceberg table",
	},
	selfCorrecting: {
		"failed to notify a gateway of a configuration change",
		"metadata database is stalling writes",
		"node is unreachable",
		"failed to open another connection to a node",
		"a delayed request has changed a key at the replication destination",
		"ignoring an unexpected file in a shard directory",
	},
}

func isExplained(message string) bool {
	for _, prefixes := range explainedWarnings {
		for _, prefix := range prefixes {
			if strings.HasPrefix(message, prefix) {
				return true
			}
		}
	}
	return false
}
