// Package declare applies a state file to a deployment. The file declares accounts with their
// users, groups, roles, policies and access keys, and buckets with their configuration. The package
// also generates state files from a deployment or from a MinIO export.
//
// Read the files in this order:
//
//   - state.go defines the declared state.
//   - parse.go, write.go and yaml.go read and write state files. document.go handles the policies
//     in them, and secret.go resolves references to secrets.
//   - apply.go applies a state, using account.go, iam.go, buckets.go, settings.go, targets.go,
//     remotes.go, accountlimits.go, s3.go and prune.go.
//   - export.go exports a state, and complete.go adds the absent settings to it.
//   - serviceaccount.go handles service accounts and disabled users and groups.
//   - minio.go converts a MinIO export, miniolive.go imports from a running MinIO server, and
//     miniorepair.go corrects earlier imports.
//   - miniopolicy.go, minioactions.go, minioimplied.go and miniobucket.go translate MinIO's policies.
//
// The package makes changes through IAM and S3 operations, as the root user of each account, so
// that names, limits and policies are validated in one place. The caller must first verify that the
// requester has full administrative access.
//
// # Invariants
//
//   - Items that already match the file are not written. The next run completes an interrupted run.
//   - Items that the file does not mention are kept. A declared field, such as a user's policies,
//     is set to exactly the declared value.
//   - A field without a value never removes anything.
//   - A dry run makes the same requests as a real run, on a private copy of the store.
//   - An import from MinIO never allows more than MinIO did.
//   - State files, reports and errors never contain secrets.
//   - A bucket that contains objects is never removed.
package declare
