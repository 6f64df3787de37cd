// Package masterkeys manages where the master keys are stored, and which one is active. All
// encryption at rest depends on them: the secrets in the control plane, and the data keys of
// objects. Package crypt does the cryptography.
//
// Read it in this order: document.go (the control plane document), masterkeys.go (the keys of one
// process), files.go (the key files), and change.go (operator actions).
//
// By default the keys are stored in the control plane, and therefore on every drive. Each drive
// also has a copy in the file master-keys, in case the control plane is lost: objects may depend on
// a key that is newer than the last backup. With --master-key-file, a process stores the keys
// outside the drives. Once all storage nodes have such a file, the control plane keeps only the key
// IDs. With a wrapping key, from MINIO_KMS_SECRET_KEY, the copies on the drives are encrypted: see
// wrapped.go for the format, and wrapping.go for the operator's actions.
//
// # Invariants
//
//   - A cluster has one key ring. It is created once, by the change that creates the document.
//     Missing keys are never replaced with new ones.
//   - A key is used for encryption only after every node has it.
//   - Keys that were stored in plaintext are wrapped only at the operator's request.
//   - Gateways never have a key, because the document is in a collection whose values they do not
//     receive.
package masterkeys
