// Package object implements the semantics of S3 buckets, objects, versions, multipart uploads and
// listings as methods of Store, independently of the wire protocol.
//
// A PUT generates a data ID, splits the data into chunks, erasure-codes each chunk onto the drives
// of its partition while computing MD5 and checksums concurrently, and commits through the key's
// register. A GET reads the register from a quorum and decodes only the blocks in the requested
// range, through a cache of decoded blocks. A LIST merges scans. Every decision that depends on a
// record (conditions, version stacks, delete markers, upload states) is made inside the register's
// round, on the base state that the round found, and is therefore linearizable.
//
// The package does not handle HTTP, XML or authorization, and never places data based on liveness.
// It does not delete committed data: the commit that drops the last reference lists the data as
// dead, and package upkeep/heal and the drives collect it.
//
// Invariants:
//
//   - A commit references data only if a shard quorum of every chunk is durable and pinned for that
//     commit's ballot.
//   - A failed request leaves the previous version readable. The drives collect the shards that it
//     wrote.
//   - Every request reads the record from a quorum. Only immutable blocks are cached, by data ID.
//   - A response never mixes bytes of two versions. If a shard disappears before the first byte is
//     sent, the read restarts from the record. After the first byte, it fails.
//
// # Terms
//
//   - A register is a replicated value on the drives of one partition (see package metadata). Each
//     key has one, which holds its record. Each multipart upload and each part has one too.
//   - A round is one Paxos-style attempt to update a register. It finds the current state, called
//     the base, and proposes a change. A change is chosen when it is committed.
//   - To pin a shard is to make it durable and protect it from garbage collection for one round.
//   - Dead data is data that a record has stopped referencing and has listed for collection.
//
// # Files
//
// Start with store.go (the Store and its configuration), register.go (reading and updating a
// register) and register_round.go (the rules for an update's callback). types.go has the options
// and results of requests, and errors.go their errors. The prefix of every other file names its
// subject:
//
//	store_*        shared parts of the Store: the memory budget, calls to drives, and statistics
//	register_*     locating and updating registers, and the changes that requests make to a record
//	bucket_*       creating, configuring, fencing and deleting buckets
//	write_*        PUT and append: hashing data, writing its shards, and committing them
//	read_*         GET and HEAD: selecting the bytes, reading their shards, and the block cache
//	copy_*         copies, including those of an object onto itself, which move no data
//	delete_*       deleting objects and versions
//	list_*         listings of objects, versions and uploads, and the scans below them
//	multipart_*    multipart uploads, their parts and their manifests
//	version_*      the IDs, times, preconditions, modification and deduplication of versions
//	annotation_*   annotations of versions
//	transform_*    the interface for encryption and compression
//	lock_*         Object Lock
//	undo_*         undo windows
//	rewind_*       returning a bucket to its state at an earlier time
//	view_*         reading and listing a bucket as it was at an earlier time
//	lifecycle_*    applying lifecycle actions
//	event_*        pending event notifications, and live listeners
//	replication_*  the marks and checks of the sending site, and receiving replicas
//	import_*       versions that are imported from another store
//	usage_*        usage and quotas
//	damage_*       inspecting shards, requesting repairs, and writing off lost data
//	recode_*       re-encoding with another erasure profile
//
// A PUT starts in write_put.go, writes its shards in write.go, and commits them in write_commit.go.
//
// # Re-encoding
//
// Object data can be rewritten with another erasure profile under a new data ID, without any change
// that clients can see (recode.go). The re-encoded parts of a multipart object belong to a new
// upload, whose ID is derived from the data being re-encoded. Its register looks like that of a
// completed upload, and Completed.Upload holds the source upload's ID until a version references
// the new upload. A retried completion finds that version by a part of the ID that both uploads share
// (recode_retry.go). The parts of open uploads are re-encoded in place (recode_openupload.go).
//
// # The manifest
//
// The manifest lists the parts of a completed multipart upload. It is immutable and has its own
// data ID. Its format is
//
//	+---------+---------+--------------------------------------------+
//	| "OSMF"  | version | parts, in order, each length-prefixed      |
//	| 4 bytes | 1 byte  | protowire message: number, size, etag,     |
//	|         |         | checksums, data                            |
//	+---------+---------+--------------------------------------------+
//
// followed by the CRC32C of all preceding bytes, as four bytes in big-endian order. A reader must
// reject unknown field numbers below 1000, as in every message of package metadata. The version is
// 2 if any part has transforms, and 1 otherwise.
package object
