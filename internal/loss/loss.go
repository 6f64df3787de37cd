// Package loss defines when an object version or an upload part is lost. Healing, integrity checks,
// the list of lost objects, write-offs and replication all take their verdict from Classify.
//
// The package performs no I/O. object.ShardExaminer gathers the facts about shards. Encryption keys
// are not among the facts, because data whose key is missing is not lost.
package loss

// State is the classification of a version or part. Higher values are worse.
type State uint8

// These are the values of State.
const (
	Readable    State = iota
	Uncertain         // The data is readable, but the record may be outdated.
	Unavailable       // The data cannot be read now, but nothing proves that it is lost.
	Lost              // The drives cannot reconstruct the data.
	WrittenOff        // An operator has acknowledged the loss.
)

// Decoding is the result of decoding every stripe of a chunk from its intact blocks.
type Decoding uint8

// These are the values of Decoding.
const (
	NotDecoded   Decoding = iota // Decoding was not attempted, or a drive did not respond.
	Decoded                      // Every stripe has enough intact blocks.
	TooFewBlocks                 // Some stripe has too few intact blocks.
)

// Chunk holds the evidence about the shards of one chunk. A shard that is not counted is missing on
// all of its holders, or they are retired. During a move, a shard has two holders.
type Chunk struct {
	Needed  int // shards that a read needs (k)
	Intact  int // shards without known damage
	Damaged int // shards that exist, and may have some intact blocks
	// Unanswered counts the holders that are offline, busy, too slow or failing.
	Unanswered int
	Decoding   Decoding
	// Moved means that the chunk's holders changed while they were examined.
	Moved bool
}

// NeedsDecoding reports whether the chunk's state depends on the blocks of damaged shards.
func (c Chunk) NeedsDecoding() bool { return c.Intact < c.Needed && c.Intact+c.Damaged >= c.Needed }

// State returns Readable, Unavailable or Lost. It describes only the shards: a chunk of a deleted
// object is Lost too. Use Classify for the verdict on a version.
func (c Chunk) State() State {
	switch {
	case c.Intact >= c.Needed || c.Decoding == Decoded:
		return Readable
	case c.Unanswered > 0 || c.Moved || c.NeedsDecoding() && c.Decoding != TooFewBlocks:
		return Unavailable
	}
	return Lost
}

// Facts holds everything that is known about a version or part.
type Facts struct {
	// Worst is the chunk with the worst State. It is zero if the version has no data.
	Worst Chunk
	// StillReferenced means that the record was read again after the shards, and still references
	// the data of Worst. Otherwise garbage collection may have deleted the shards.
	StillReferenced bool
	WrittenOff      bool // The record has a write-off for the version's present data.
	MayBeOutdated   bool // A later write may have reached only drives that are missing.
	NoQuorum        bool // Too few drives are online for clients to read the record.
}

// Classify returns the state of a version or part.
func Classify(f Facts) State {
	switch shards := f.Worst.State(); {
	case f.WrittenOff:
		return WrittenOff
	case shards == Lost && f.StillReferenced:
		return Lost
	case shards != Readable:
		return Unavailable
	case f.MayBeOutdated:
		return Uncertain
	case f.NoQuorum:
		return Unavailable
	}
	return Readable
}
