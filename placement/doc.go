// Package placement determines where data is stored. It provides the numbered layout, which maps
// each partition to n drives, the quorums of an erasure profile, and the set of drives that a
// listing queries (Cover).
//
// All functions are pure: there is no I/O, no clock, and no randomness that is not derived from the
// arguments. A Layout is immutable and may be shared freely.
//
// # Terms
//
//   - An erasure profile has k data shards and m parity shards.
//   - The members of a partition are its n = k+m drives, and n is the partition's width. Each
//     member has a position from 0 to n-1.
//   - A slot is one position in one partition.
//   - The spread f of a partition is the maximum number of its members in one failure domain.
//   - W, R and Z are the quorums for a write, a read and a membership change (see Quorum).
//
// # Responsibilities
//
// The package owns
//
//   - the formulas for the quorums W, R and Z and for the shard quorum k+r
//     (docs/internals/protocol.md);
//   - the hashes key → partition, key → digest slice, (data ID, chunk) → partition and data ID →
//     positions, which locate stored data and therefore must never change;
//   - the layout, its encoding, and the steps in which one drive replaces another;
//   - the plan, which turns a layout and a goal into as few moves as possible. See plan_make.go;
//     flow.go computes how many slots each drive gets, and plan_shuffle.go selects them.
//
// The package never decides whether a drive is online, and never modifies a layout: each change
// that an operator requests is a new Layout with the next number.
//
// # Invariants
//
//   - W+W > n, R+W > n, Z+W > n and Z+R > n for every returned quorum.
//   - The drives of one partition are distinct.
//   - A partition's members change only together with its epoch, which only increases. A partition
//     can be widened but never narrowed, and the location of data does not depend on the
//     partition's current width.
//   - A partition's quorum changes only together with its epoch. The spread f is stored in the
//     layout instead of being computed from the current nodes.
//
// # Encoding of a layout
//
//	"OLAY" | format byte 1 | body | xxh3-64 of all preceding bytes, little endian
//
// The body is a sequence of protobuf wire fields in ascending order of number. Only field 5 may be
// repeated:
//
//	1 number (varint)        6 rows: distinct rows of the table, n varints each, every entry
//	2 bits (varint)            an index into the drives (bytes)
//	3 profile  k,m (bytes)   7 table: runs of (row index, length), varints (bytes)
//	4 reduced  k,m (bytes)   8 epochs: runs of (epoch, length), varints (bytes)
//	5 drive (bytes, many)    9 spreads: runs of (f, length), varints (bytes)
//
// These fields are present only if they are not empty:
//
//	10 source drives: runs of (drive number or 0, length) over all positions, varints (bytes)
//	11 earlier profiles, oldest first: k,m of the profile, k,m of the reduced one (bytes)
//	12 stages: runs of (index into the earlier profiles, or their count; length), varints (bytes)
//	16 slots that were handed over and are still moving: (partition, position), varints (bytes)
//
// In the row of a partition that is narrower than the profile, each unassigned position holds the
// number of drives. The fields of a drive are 1 number, 2 ID, 3 node, 4 zone, 5 capacity and 6
// class. Layout fields 13 to 15 are reserved for transitions (staged replacement drives with the
// mover's term), hosts and zone caps. Unknown fields below 1000 are rejected, and other unknown
// fields are preserved.
package placement
