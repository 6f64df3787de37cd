// Package trust authenticates the processes of a cluster to each other. It manages the cluster's
// certificate authority (CA), node certificates, gossip keys, the verifier of the cluster secret,
// and the protocol by which a process joins with only that secret.
//
// The package neither stores nor replicates data. State is a value with an encoding, which the
// control plane stores as opaque bytes. The package reads no files or environment variables, and
// does not track liveness.
//
// # State
//
// A State is immutable. Each change produces a new State with the next number, and of two states of
// a cluster, the higher number wins. CAs and gossip keys rotate in three steps. Each step starts
// only after every process has seen the previous one:
//
//	settled ── begin ──▶ introduced ── switch ──▶ switched ── drop ──▶ settled
//	one is trusted       two are trusted,         two are trusted,
//	and used             the old one is used      the new one is used
//
// The credentials of any process are therefore trusted by all processes that are at most one step
// behind.
//
// A process with the full state can issue certificates, including its own, so a storage node can
// start from its own copy when no other node is running. A public state (see State.Public) contains
// neither the CA keys nor the verifier. A gateway uses it to verify peers, but cannot issue
// certificates.
//
// # Certificates
//
// Certificates use ECDSA P-256. A node certificate has a single URI, ostraka://<cluster>/<node> (32
// hex digits each), and carries the role, node or gateway, as its organizational unit. It is valid
// from ClockSkew in the past until NodeLife from now, and is renewed at half its life, so clocks
// may differ by hours. It is never written to a drive.
//
// # Connections
//
// All traffic uses one port and TLS 1.3, without session resumption. ALPN selects the protocol, and
// a client that offers none is rejected. Every protocol except JoinProtocol requires mutual TLS,
// and the client accepts only the node that it intended to reach. Each handshake verifies
// certificates against the current CAs. A rotation does not affect established connections, but a
// revocation closes all connections with the revoked node.
//
// # Joining
//
// A joining process has only member addresses and the secret. It does not know the CA, so TLS alone
// authenticates nothing. Instead, both sides prove the secret, and bind the proof to the TLS
// channel through its exporter (RFC 8446, 7.5; RFC 5705). A man in the middle has two channels with
// different exporters, so a proof from one is useless on the other. The joiner proves first, so an
// unauthenticated client receives nothing derived from the secret.
//
//	message = type (1) ‖ length (4, big endian) ‖ body
//
//	joiner → member  1 hello    oldest (1) ‖ newest (1) ‖ proof (32)
//	member → joiner  2 welcome  version (1) ‖ cluster (16) ‖ proof (32)
//	joiner → member  3 request  node (16) ‖ full (1) ‖ length (2) ‖ certificate request (DER)
//	member → joiner  4 grant    length (4) ‖ certificate (DER) ‖ length (4) ‖ state ‖
//	                            count (2) ‖ count × (length (1) ‖ address)
//	member → joiner  5 refused  kind (1) ‖ length (2) ‖ text    (instead of welcome or grant)
//
// Later protocol versions have the same messages. They indicate which cluster version the joiner
// supports (see JoinFor), and a member rejects a joiner that is too old for the cluster.
//
//	proof    = HMAC-SHA256(verifier, side's label ‖ 0 ‖ exporter (32) ‖ body before the proof)
//	verifier = HKDF-SHA256(secret, no salt, "ostraka cluster secret 1", 32 bytes)
//
// The gateway secret is derived from the verifier: "ostraka-gateway-" followed by 32 bytes of
// HKDF-SHA256(verifier, no salt, "ostraka gateway secret 1") in base32. The proof shows a member
// which secret the joiner has, and only the cluster secret is granted the full state.
//
// Every wrong secret gets the same fixed rejection. Failed attempts are rate-limited by source
// address.
//
// # Creating a cluster
//
// A candidate is a node that belongs to no cluster yet. It responds to a hello with its own message, and
// to a proposal with that message again. A member's welcome tells Probe that the cluster exists.
//
//	candidate → prober  6 candidate  process (16) ‖ hash of its list (32) ‖ promised cluster (16) ‖ proof (32)
//	prober → candidate  7 proposal   cluster (16) ‖ override (1)
//
// # State encoding
//
// Integers are big endian, and times are Unix seconds.
//
//	magic "OTRS" ‖ version (1) = 1 or 2 ‖ flags (1): 1 = full
//	cluster (16) ‖ number (8)
//	if full: verifier (32)
//	CA phase (1) ‖ phase start (8) ‖ count (1): 1 or 2, oldest first
//	  each: length (2) ‖ certificate (DER) ‖ if full: private key (32)
//	gossip key phase (1) ‖ phase start (8) ‖ count (1): 1 or 2, oldest first
//	  each: key (32)
//	count of revocations (2), sorted by node
//	  each: node (16) ‖ time (8) ‖ since version 2: 1 if the revocation expires (1)
//	CRC-32C of all preceding bytes (4)
//
// The encoding is canonical: any input that decodes re-encodes to the same bytes.
//
// Invariants:
//
//   - No secret, key or verifier appears in an error, a log line, or the fmt and slog output of
//     this package's types.
//   - A state with keys is never replaced by one without keys, or by an older one.
//   - An unauthenticated peer receives only a rejection with a fixed text.
package trust
