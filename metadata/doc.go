// Package metadata stores the record of each object key. It implements the record's rows in a
// drive's metadata database, the consensus register that writes them (acceptors on the drives,
// proposers on the gateways), and the merging of ordered listings. docs/internals/protocol.md
// specifies the register. The package does not deal with HTTP or S3's XML and opens no files or
// connections. Ordering never depends on a clock: wall time only seeds ballots and timestamps
// garbage.
//
// # Reading order
//
// Package record defines the records, the messages and their encoding. evaluate.go holds a drive's
// decisions and proposer.go the state machine of an operation. Both are free of I/O, and the
// simulation (sim_test.go) runs them through random schedules. acceptor.go holds a drive's state,
// and the acceptor_*.go files apply the decisions to its database; start with acceptor_prepare.go
// and acceptor_accept.go. worklists.go and unsettled.go hold a drive's work lists. client.go,
// update.go, read.go, resync.go, scan.go and drop.go run operations across drives.
//
// Membership changes are in package reconfig, except for the drive's side in acceptor_epoch.go and
// acceptor_remove.go. digest.go and acceptor_rows.go support comparing drives. usage.go counts
// usage, shared.go tracks versions that share data, and events.go stores pending notification
// events.
//
// # Invariants
//
//   - No Accept is sent until the shard quorum of the data that it references is durable and
//     protected by promises.
//   - Promises survive a restart, because every ballot up to the durable ceiling then counts as
//     promised. A promise evicted from memory is covered by the mark of its stripe.
//   - A drive's version rows are exactly those of the state in its head row. A delta is applied
//     only to the state that it was computed from; a drive without that state replies Behind.
//   - A row is decided only if its state was chosen. Garbage is recorded in the batch that decides.
//   - A shard is removed only under its register's lock, when no row references it and there is no
//     promise or pin above the guard. Data that was chosen and then released needs no guard,
//     because its operation can never be proposed again.
//   - A state written over an absent row inherits the highest floor seen as its Low.
//   - A drive serves one epoch of a partition: the layout's epoch, if the drive is installed in it
//     and not wedged. Every ballot accepted in an epoch is below the floor F of the next epoch.
//   - All registers of a digest slice share a stripe, and the slice's digest changes in the same
//     batch as the state.
//   - No reader sees a row that is not durable, because Accept holds the register's lock during the
//     sync. Scan takes no lock and therefore trusts only decided rows.
//
// # Rows in the metadata database
//
// Integers are big endian. An address is
//
//	address  kind(1) bucket(8) key-escaped 00 01 [upload(16) [part(4)]]
//
// Escaping writes each 00 of the key as 00 FF, so that addresses sort by kind, bucket, key, upload
// and part for any bytes in the key. The namespaces are
//
//	'a' address               head row: Row
//	'b' address ^seq(8)       version row, newest first: Version
//	'd' address               unsettled mark: ballot, partition, since; inherited earlier accepts
//	'e' address               repair row: partition, positions
//	'f' bucket(8)             fence: bucket epoch, uvarint
//	'g' unix-nanos(8) id(16)  garbage: address, partition, dead data, guard
//	'h'                       promise ceiling H: counter, uvarint
//	'i' partition(4)          floor F: ballot of the highest dropped tombstone
//	'j' slice(2)              digest: 16 bytes; the key 'j' marks the digests as complete
//	'k' partition(4)          membership: epochs installed and wedged, transition, term, floor
//	'l'                       the existing usage counts, and the progress of a running count
//	'l' count(1) slice(2)     usage of the slice's last changed bucket; digest of counted states
//	'l' count slice bucket(8) usage of another bucket in the slice
//	'm' address               the register has pending events
//
// Namespace 'c' belongs to the control plane, 's' to the shard store, and 't' to background jobs. A
// value is
//
//	format(1) = 1 | payload | CRC32C(4, little endian) over key, format and payload
//
// so a value that is damaged or stored under the wrong key fails verification. Payloads are encoded
// as fields; see package record.
package metadata
