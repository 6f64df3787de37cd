// Command powercut tests which data an S3 server retains after a power failure. It implements `make
// powercut`.
//
// It creates ext4 file systems on disks with a volatile write cache, starts a server on them, sends
// requests from several clients, and records the acknowledged writes in a ledger. It then kills the
// server and, at nearly the same instant, cuts the power of every disk. A disk keeps a random part
// of the sectors that were written since its last flush. The command remounts the file systems,
// which replays their journals, restarts the server, and checks that:
//
//   - An acknowledged object reads back byte for byte, an acknowledged delete stays deleted, and an
//     acknowledged bucket exists.
//   - If a request received no response, its key has either the complete old or the complete new
//     state.
//   - Listings agree with reads.
//
// Some cuts happen while the server initializes its drives or restarts after a cut. A second kind
// of round fails one drive of a running server, either with a power cut or with an error that
// remounts it read-only. Requests must continue to succeed, with no false acknowledgement. The
// drive is then remounted and must return to service.
//
// With -metadata-disks, the drives store their metadata on additional file systems, which are cut
// independently. If each drive has its own, the second kind of round can also fail one of these.
//
// With -nearly-full, a file takes up so much space before some of the cuts that the load reaches the
// server's reserve. The server also restarts on these drives.
//
// With -compaction, the load overwrites small objects, and each cut aims at the compaction of a
// pack. A scrub then verifies every shard.
//
// With -io-errors, writes or flushes of some disks fail before each cut. The server must reopen these
// drives without a restart, and then serves another load.
//
// Each disk is a loop device on a FUSE file (see volatiledisk.go). Each run first checks the method
// itself: a cut must lose a direct write that was not flushed, and keep one that was.
//
// To compare products, you can test any S3 server:
//
//	powercut -cuts 50 -server 'other-server --listen {address} {drives}'
//
// The command line is passed to /bin/sh. {drives} is the space-separated list of mount points, and
// {address} is host:port. {access} and {secret} are the root credentials, which are also set in
// OSTRAKA_ROOT_ACCESS_KEY and OSTRAKA_ROOT_SECRET_KEY. Guarantees that are specific to Ostraka are
// not checked for other servers.
//
// The command imports no other package of the project. It needs Linux, root, loop devices, FUSE and
// mkfs.ext4. If one is missing, it prints one line and exits with status 3. It exits with status 1
// if data was lost, and with 2 if the arguments are invalid.
//
// All mounts are in a private mount namespace, and the loop devices detach on last close, so
// neither outlives the run, even after SIGKILL. The directory of disk images is removed unless the
// run itself is killed with SIGKILL.
package main
