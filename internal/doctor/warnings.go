package doctor

import "slices"

// These findings have details that state their own cause and remedy. The admin API also lists the
// details in its `warnings` fields, except those of StartFileUnusable.
const (
	MasterKeyFileUnusable  = "MASTER_KEY_FILE_UNUSABLE"
	StartFileUnusable      = "START_FILE_UNUSABLE"
	KMSFailing             = "KMS_FAILING"
	ACMEFailing            = "ACME_FAILING"
	OIDCFailing            = "OIDC_FAILING"
	TraceExportFailing     = "TRACE_EXPORT_FAILING"
	SettingsUnconfirmed    = "SETTINGS_UNCONFIRMED"
	NodeCopyRejected       = "NODE_COPY_REJECTED"
	SparePending           = "SPARE_PENDING"
	BackupFailing          = "BACKUP_FAILING"
	BackupSharesDisk       = "BACKUP_SHARES_DISK"
	RecoveryFileOutdated   = "RECOVERY_FILE_OUTDATED"
	MaintenanceWindowShort = "MAINTENANCE_WINDOW_SHORT"
	RequestsRejected       = "REQUESTS_REJECTED"
	MinIOFilesChanged      = "MINIO_FILES_CHANGED"
	MasterKeysNotWrapped   = "MASTER_KEYS_NOT_WRAPPED"
	DrainedDriveHasSecrets = "DRAINED_DRIVE_HAS_SECRETS"
	PasswordWellKnown      = "PASSWORD_WELL_KNOWN"
	DriveOnUnion           = "DRIVE_ON_UNION_FS"
	DriveEphemeral         = "DRIVE_EPHEMERAL"
)

// warningKind is the fixed part of a finding whose details come from another package.
type warningKind struct {
	code, summary string
	remedy        Step
}

// warningKinds is in the order of Codes.
var warningKinds = []warningKind{
	{MasterKeyFileUnusable, "The master key file is missing or damaged, so the node must not be restarted.",
		manual(Review, `Keep the node running, and follow "Recovering a lost master key file" in docs/operations/security.md.`)},
	{StartFileUnusable, "A file that the process needs is unusable, so its next start would fail.",
		manual(Review, "Restore or correct the file before you restart the process.")},
	{KMSFailing, "The KMS or its credentials have a problem, so requests for SSE-KMS objects may fail.",
		manual(Review, "Check the KMS, the network path to it, and the credentials in --kms-file.")},
	{ACMEFailing, "The server cannot obtain or renew its HTTPS certificate.",
		manual(Review, "Make sure that the server can reach the certificate authority, and that the authority can reach it on port 443.")},
	{OIDCFailing, "An OpenID Connect provider of the operator's account is unavailable, so sign-ins may fail.",
		manual(Review, "Check the provider, its certificate, and the network path to it. The server retries automatically.")},
	{TraceExportFailing, "The export of traces fails, so spans are dropped.",
		manual(Review, "Check the OTLP receiver and the network path to it, or remove --trace-endpoint.")},
	{SettingsUnconfirmed, "A node that is cut off might still use old access or bucket settings.",
		manual(Review, "Bring the offline nodes back, or remove them.")},
	{NodeCopyRejected, "The cluster has rejected a process that ran on a copy of a node's drives.",
		manual(Review, "Find and stop the copy. The finding clears when the original node restarts.")},
	{SparePending, "A failed drive is waiting for a hot spare.",
		manual(Review, "Bring the drive back, or wait for the spare. If the replacement is blocked, fix the stated cause.")},
	{BackupFailing, "Automatic backups of the configuration are failing.",
		manual(Review, "Check that --backup-dir is mounted, writable and not full. The server retries automatically.")},
	{BackupSharesDisk, "The backup directory shares a disk with a drive, and would be lost with it.",
		manual(Review, "Set --backup-dir to other storage, and restart the process.")},
	{RecoveryFileOutdated, "The recovery file on a drive is out of date.",
		manual(Review, "Check the drive's disk, free space and permissions. The server retries automatically.")},
	{MaintenanceWindowShort, "The maintenance window is too short for the background work.",
		manual(Review, "Lengthen or remove the maintenance window.")},
	{RequestsRejected, "The server has recently rejected requests at one of its resource limits.",
		manual(Review, "Reduce the clients' concurrency, raise the stated limit, or add servers.")},
	{MinIOFilesChanged, "MinIO's files have changed since the conversion, and Ostraka does not have these changes.",
		admin("import", "delete-minio-files", "--dry-run").saying("Make sure that MinIO is stopped, and list the changes.")},
	{MasterKeysNotWrapped, "MINIO_KMS_SECRET_KEY does not protect the master keys on the drives.",
		manual(Review, "Make sure that you have a copy of the variable, and run `ostraka admin keys wrap --export FILE`.")},
	{DrainedDriveHasSecrets, "A drained drive still has the deployment's keys.",
		manual(Review, "Keep the disk, and follow the stated advice. Once an obstacle is removed, the server retries automatically.")},
	{PasswordWellKnown, "The root password is well known, and other machines can reach the server.",
		manual(Review, "Set another root password, and restart the server. For a test, you can listen on 127.0.0.1 instead.")},
	{DriveOnUnion, "A drive is on a union file system, whose mover can replace its files.",
		manual(Review, "Stop the server, gather the drive's directory on one disk, and use its path on that disk, such as /mnt/disk1/ostraka.")},
	{DriveEphemeral, "A drive has no lasting volume, so removing its container can lose the data.",
		manual(Review, "Move the data to a named volume or a directory of the host. Do not remove the container before that, or stop one that has --rm.")},
}

// WarningCodes returns the codes that Warn accepts.
func WarningCodes() (codes []string) {
	for _, kind := range warningKinds {
		codes = append(codes, kind.code)
	}
	return codes
}

// Warn returns the finding with one of WarningCodes, or nothing if there are no details.
func Warn(code string, details ...string) []Finding {
	if len(details) == 0 {
		return nil
	}
	kind := warningKinds[slices.Index(WarningCodes(), code)]
	return []Finding{{
		Code:     code,
		Severity: Warning,
		Summary:  kind.summary,
		Details:  details,
		Tenant:   code == RequestsRejected,
		Branches: []Branch{branch(kind.remedy)},
	}}
}

// WarningTexts returns the details of the findings that come from Warn.
func WarningTexts(findings []Finding) (texts []string) {
	codes := WarningCodes()
	for _, x := range findings {
		if slices.Contains(codes, x.Code) {
			texts = append(texts, x.Details...)
		}
	}
	return texts
}
