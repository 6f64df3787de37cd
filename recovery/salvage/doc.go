// Package salvage copies objects out of drives without a server, a control plane leader or a
// quorum. It is the last way to recover data: it needs only a version's record, its encryption keys
// and k intact shards of each chunk. It never writes to the drives, and it never replaces anything at
// the target.
//
// Read it in this order: salvage.go (the run), drives.go (opening the drives and deciding which to
// trust), records.go (choosing among the copies of a record), shards.go (decoding), candidates.go
// (data without a record), and target.go with directory.go, spellings.go and s3.go (naming and
// writing).
//
// A version is reported as recovered only if a read quorum of its partition's trusted drives shows
// that its record is committed and current. Everything else that can be decoded is uncertain.
package salvage
