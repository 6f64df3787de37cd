// Package keys manages the keys of a running server: root access keys, the access keys that
// gateways fetch from nodes, master keys, named keys, and the data keys of objects.
//
// Start with manager.go. Then, by subject:
//
//   - root access keys: rootsource.go (authentication), root.go (startup, rotation, files on the
//     drives) and given.go (keys from the settings)
//   - access keys in a cluster: accesskeys.go and freshkeys.go
//   - data keys: datakeys.go, resolver.go and integrity.go
//   - secrets in the control plane: secrets.go
//   - the admin API and problem reports: module.go and monitor.go
//
// Packages masterkeys and namedkeys store their keys, and package crypt does the cryptography.
//
// Invariants:
//
//   - No operation removes or replaces key material that stored data may need.
//   - Data is decrypted with the key that wrapped it, not with the key that its name selects today.
//   - A gateway never receives a master key, a named key or the secret of an access key.
package keys
