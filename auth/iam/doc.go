// Package iam manages accounts and their users, groups, roles, policies and access keys, stored as
// control plane documents. It also authorizes the requests of every API. The IAM and STS endpoints
// are in package iam/api.
//
// Suggested reading order: entity.go (data model), documents.go and book.go (storage), inline.go,
// managed.go and attach.go (policies), account.go and alias.go, secret.go and lastused.go (access
// keys), password.go and passwordpolicy.go, collections.go (key rotation and restore), principal.go
// (the caller's policies), session.go and token.go (temporary credentials), origin.go
// (revocation), revokedkeys.go (revocations that outlast a state file or a restore), decide.go
// (authorization).
//
// # Documents
//
// Each user, group, role, policy and provider is one JSON document, keyed by its unique ID, so that
// updates are atomic. A second document reserves its name. An entity exists only if its name is
// reserved for its ID:
//
//	iam-user-123456789012   AIDA…  {"id":"AIDA…","name":"Ann","path":"/","policies":["ANPA…"],…}
//	iam-user-names-123456789012  ann  AIDA…
//	iam-account             123456789012  {"canonical":"…64 hex…","name":"ops",…}
//	secret-iam-key          AKIA…  {"account":"123456789012","user":"AIDA…","secret":"encrypted with the master key"}
//
// # Invariants
//
//   - No entity references a deleted policy or boundary; see attach.go.
//   - Authorization fails closed: an unparsable policy, a missing boundary or an unknown account
//     allows nothing.
//   - Permissions follow unique IDs, never names. An entity that reuses a deleted entity's name
//     inherits nothing.
//   - Entities are shared between goroutines and immutable. An update creates a copy.
//   - Secrets are encrypted in documents and never reach a gateway.
package iam
