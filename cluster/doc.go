// Package cluster implements the control plane: the small, rarely changing state that every request
// needs. Cluster identity, layout, buckets and their configuration, accounts, access keys, drive
// replacements, operator settings and documents form a state machine replicated with
// hashicorp/raft. The package stores no object data and does not determine liveness.
//
// # Documents
//
// Features store their configuration as documents. A document has a collection, a key, a revision
// and an opaque value, and is updated by compare-and-swap on its revision (PutDocument). Transact
// changes several documents and bucket settings atomically.
//
// # Voters
//
// A standalone process runs three voters on distinct drives, or one voter if it has fewer than
// three drives, connected by an in-memory transport. A voter's log, term and snapshots are synced
// rows in its drive's metadata database. In addition, every drive stores a copy of the applied
// state. State is therefore available at startup from any subset of the drives, before any
// election, and no drive holds the only copy.
//
// A multi-node cluster spreads three voters over zones and nodes, or five if at least five nodes
// have drives. Every other node runs a learner on one of its drives, or in memory if it has none. A
// change made on any node is forwarded to the leader through Network, and is visible on the
// originating node as soon as it is acknowledged. See
// docs/internals/decisions/0012-control-plane-over-nodes.md.
//
// # Files
//
// Start with control.go (Control, this process's part of the control plane) and state.go (State,
// the replicated value). The prefix of every other file names its subject:
//
//	state_*   the contents of the State, and the commands that change it
//	change_*  submitting a command to the leader, retrying it, and confirming it
//	copy_*    the copy of the State on every drive
//	raft_*    running Raft servers: storage, transport, elections and recovery
//	voters_*  Raft membership: which drives host the voters and learners
//	peer_*    requests between nodes: catching up, gateways and clocks
//	layout_*  partition membership: plans, replacements, forced removals and losses
//	clone_*   detecting nodes that were cloned or rolled back
//	history_* detecting and resolving histories that have diverged since a recovery
//
// config.go has the options, rows.go the rows on a drive, and encoding.go the shared decoders.
// replay.go has the rules by which earlier releases applied the commands that a store still has.
//
// A change passes through change_submit.go to the leader. Every Raft server then applies it
// (raft_fsm.go calls State.apply), and copy_quorum.go writes it to the drives before it is
// acknowledged.
//
// # Invariants
//
//   - An acknowledged change is in the synced logs of a majority of voters. It is also in enough
//     copies that one survives the maximum drive loss that the erasure profile tolerates, counting
//     offline drives as lost. With one or two drives, where a single voter has the only log, it is
//     in the copies of all online drives. Otherwise the change fails with errs.Unknown.
//   - In a cluster with at least three storage nodes, that majority is on distinct nodes. The
//     copies span enough nodes that one survives the maximum node loss that the profile tolerates.
//   - A change takes effect once, however often it is submitted.
//   - A hung drive delays one change by a second. A leader on that drive is replaced after five
//     seconds, and its voter restarts when the drive recovers.
//   - A voter whose rows are lost never rejoins. A voter with a new ID replaces it.
//   - A voter on a drive that is retired, or offline for a minute, moves to an online drive. It
//     leaves a retiring drive before that drive is closed.
//   - Retirement is permanent, and a retired drive's number is never reused.
//   - Applying a command uses no clock and no randomness.
//   - A vote or log entry is stored before it is granted or acknowledged.
//   - Without a quorum of voters, changes fail with errs.Unavailable and reads continue. If the
//     quorum is lost permanently, an operator starts a new generation of voters from the surviving
//     copies (Recover).
//   - Voters of two generations never run in one process.
//   - A node adopts another node's generation only if that includes its committed changes, apart
//     from housekeeping, or if the operator has given them up (Rejoin, Restore and Replace).
package cluster
