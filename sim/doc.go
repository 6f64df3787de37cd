// Package sim is level L2 of the fault tests (docs/internals/testing.md).
//
// It runs the whole store, from the drives to the
// S3 endpoint, in one process inside testing/synctest. Time is virtual. The drives are in-memory
// file systems whose crash clones keep synced data and lose the rest at random.
//
// The package provides the faults, the clients and the checks. The store is the production one
// (package engine). Only the file system and the clock are replaced, and in most runs the
// control plane, whose heartbeats are too expensive over many simulated hours.
//
// A seed determines a run: the erasure profile, drives, clients, rounds of operations with faults
// between and during them, and hours of idle time. Afterward all faults are undone, and time passes
// until no drive has anything left to repair, settle or remove. The run then checks the following:
//
//   - The history of each key, and of a bucket that is repeatedly created and deleted, is
//     linearizable. A listing counts as a read of every key, an operation without a response may
//     take effect at any later time, and a checker timeout is a failure.
//   - Every key and every acknowledged version reads back byte for byte, also with m drives
//     removed.
//   - Every row and shard of each current version is present and verified on n drives, and all
//     object data that a record references has n shards.
//   - All data has the current profile of its storage class, which changes during runs.
//   - LIST agrees with HEAD for every key.
//   - The counter equals the number of acknowledged increments, allowing for unknown outcomes.
//   - The store's own integrity check reports healthy.
//   - No partition references a replaced drive, and such a drive stays offline even if it returns.
//   - Every shard is referenced by a record, and every shard file by a row. After everything is
//     deleted, no drive has a shard row or file.
//
// A seed reproduces the faults. For an exact replay, a schedule seed also fixes goroutine order, map
// order and random IDs (package internal/devtools/replay):
//
//	make replay SIM=server SEED=147 SCHEDULE=1 TRACE=1
//
// # Faults and checks
//
// The numbers refer to the fault table. TestSim covers each row, unless the row names another test.
//
//	 2  persisted, no accept      power cut, client disconnects     → unreferenced shards
//	 4  accepted, no reply        power cut, late calls on links    → histories
//	 6  client abort, short body  badPut                            → the value is never read
//	 7  bad checksum              badPut: Verify, Content-MD5       → the value is never read
//	11  power cut                 power (all drives), pull (one)    → histories, versions
//	13  unsynced blocks           crash clones of 10 to 90%         → shards verified
//	14  a sync fails once         sync-eio                          → histories, versions
//	15  … and then succeeds       sync-eio: the pages stay readable until the next power cut
//	16  write error, short write  write-eio, short-write            → histories, shards
//	    … on many drives, briefly passing-eio, without a replug     → histories, versions
//	17  read error                read-eio on shard files           → every byte of every GET
//	    … without parity          a GET may report a loss           → every object at the end
//	18  one drive full            low (watermark), full (ENOSPC)    → histories, shards
//	    all drives nearly full    every 8th seed, or -nearly-full   → histories, shards, no pack left
//	21  a drive hangs for 60 s    hang, slow                        → histories, statuses
//	    … for minutes             hung-disk                         → histories, versions
//	22  bit flips at rest         flip, on the weak drive           → every byte; later repaired
//	    … without a spare shard   flip or replace with m = 1        → only objects below k shards are lost
//	23  more flips than parity    TestMoreDamageThanParityIsAnErrorAndNeverWrongBytes
//	    a damaged database        database, then a rebuild in place → histories, integrity check
//	28  a drive is replaced       replace, repeatedly               → histories, integrity check
//	29  m drives lost             at the end of every run           → every key
//	30  r drives lost after ack   pull                              → histories
//	31  most drives down and up   majority                          → histories, statuses, versions
//	35  clock ±1 day              clock                             → histories
//	36  If-None-Match: *          putIfAbsent                       → histories
//	37  If-Match                  increment                         → counter, histories
//	38  overwrite during GET      slow readers                      → every byte
//	39  LIST during writes        list, in pages                    → histories
//	40  DELETE, drive offline     remove during pull                → histories
//	41  Complete and re-upload    multipart with a second client    → histories
//	43  mover crash               power during replace              → the replacement finishes
//	47  bucket deletion and PUT   churn                             → history of the whole bucket
//	    profile change            REDUCED_REDUNDANCY is re-encoded  → all of the above
//
// A run's summary counts a fault only if it had an effect. To add a fault of the file system, define it
// in faultfs.Drive, and start it in faults_test.go and in clusterFaults.
//
// # Features
//
// In every fourth run, another client uses a bucket with Object Lock, a lifecycle rule and a
// notification target that has outages (features_test.go). Its model checks the following:
//
//   - Object Lock: no version is removed during its retention or legal hold, whatever the clock
//     shows. No retention is weakened, and every retention ends.
//   - Lifecycle: only versions that match the rule expire, none before it is due, and all
//     eventually.
//   - Notifications: every creation and removal of a version is reported, and no other one.
//   - Encryption: SSE-S3 and SSE-KMS versions stay readable through rotations of the master key and
//     the named key, and through restores of backups that lack the new keys.
//   - Backup: a restore with overwriting restores the saved bucket settings.
//
// The last two need the real control plane, and are checked in single-node runs that have it.
//
// # Clusters
//
// TestSimCluster applies the same checks to storage nodes in zones and gateways, each with its own
// file systems, clock and process. It uses the real control plane and the real RPCs (package
// internal/rpc), over in-memory connections that delay, queue, break and go silent. Only gossip is
// replaced, by a view that the run can falsify. Clients use all gateways, and each gateway is
// checked at the end. With -cluster, the flags -runs and -seed apply to these runs.
//
//	32  network partitions    cut, cut-zone                 → histories
//	    only gossip passes    every second cut              → the node's drives count as offline
//	33  one-way loss          one-way, in either direction  → histories
//	34  delays, duplicates    wires; control plane calls    → histories
//	35  clock skew            clock; initial skew of hours  → histories
//	36, 37, 47                as above, over all gateways
//	42  add or drain a node   plan, under load, or reverted → histories, shards, empty source drives
//	43  mover or leader down  leader; power in each phase   → the plan finishes; one layout
//	44  stale gateway         stale: misses new layouts     → histories
//	45  no Raft quorum        no-control                    → data I/O works; no bucket is created
//	46  false suspicion       suspect, flap                 → the layout changes only by a plan
//	52  rollback              set-back, of a whole machine  → rejected, unlike a mere crash
//	    slow links            narrow: a rate and a queue    → histories; no request fails
//	    closed connections    hang-up, within a call        → histories; no false evidence
//	    dropped connections   forget, beside working ones   → histories; no request hangs
//	    short Raft logs       half of the runs              → nodes recover from snapshots
//	    power                 power, power-all, restart     → histories, versions
//	    widening              grow, with faults throughout  → all data has the new profile
//	    permanent node loss   bereave, with faults          → a returning node serves nothing
//
// Two fifths of the runs start on one machine with 1+0, 1+1 or 2+1, and are widened. A fixed set of
// objects is read during plans whenever no fault is active, to check that every chunk always has k
// reachable shards. A batch of a few hundred runs fails if one of these situations never occurred
// (clusterReached).
//
// # Liveness
//
// Server and cluster runs with an odd seed end with a liveness phase, and -liveness runs only that
// phase. It starts a replacement, plan, re-encoding or check on the healthy store. After a random time,
// it injects one or two faults that the profile tolerates and that never end: a dead or paused node, a
// cut link, a dead drive, bad sectors, an unmounted or failing new disk, or a key that is written every
// second. Only transient bad sectors, write errors on any number of drives and the hang of a drive end.
// These drives must return without an operator. The jobs are a table in livenesstables_test.go, and
// the faults one in package internal/livenesstest. The flags -job and -lasting select from them. Plans
// need the real control plane, which few runs of a standalone server have. With -job plan, all of them
// have it.
//
//   - Within two minutes, listings, reads and writes succeed through every process that can reach a
//     write quorum of every partition.
//   - Within 15 minutes, the job finishes, if necessary after the failed drives have been replaced.
//     If the remedy needs the doctor, the health status must name a faulty drive instead.
//
// # A server that grows
//
// TestSimServerGrows takes a standalone server from 1+0 on one drive to 2+1 on three, adds a fourth
// drive and drains the first. Clients keep working, and the power fails at random times, also while a
// drive is added. One drive fails during the rebalance, and is replaced. The plans must finish, and
// all objects must then be readable without any one drive. The flag -grows sets the number of seeds.
//
// # Long outages
//
// TestSimLongOutage keeps a drive of a server, or a node of a cluster, offline for 90 days of
// writes, overwrites and deletions, with a restart and with damage on another drive. The drive or
// node then returns, or is replaced.
//
//   - Between the writes, the store reads no shards apart from the scrub. Records do not accumulate
//     replaced data, and healing's memory does not grow with the writes.
//   - Tombstones and repair rows stay for as long as a member is offline.
//   - Afterward, all data has n shards, nothing that was deleted reappears, and no unreferenced
//     shard or tombstone remains.
//
// # Contention
//
// In TestSimContention, six clients race on a few keys through all processes of a cluster, with the
// operations of object.Store. Each round has a new bucket: unversioned, with Object Lock, or with
// versioning that the clients enable and suspend. Lifecycle rules, notifications and re-encoding run
// throughout. One round adds a fault, and one a layout change. After each round, the requests on each
// key must be linearizable against a model of its versions, tags, locks, annotations and uploads:
//
//   - An error such as NoSuchVersion must be true at some instant of its request, like a result.
//   - A failed write has no effect, unless its outcome is reported as unknown, or it has several
//     commits.
//   - Each entry of a paged listing exists at some instant of the listing, in that order, and each
//     omitted version is absent at some instant.
//   - Before the first fault or layout change, no client request fails as unavailable.
//
// TestContentionCoversEveryOperation fails if an operation is neither in the workload nor exempted.
// With -planted, TestSimContentionMutations restores six races that earlier releases had, and
// checks that each is found and replays. TestSimLinkMutations restores the faults that release 0.6.0
// had on slow links, and checks that the trials of cluster_links_test.go find each.
//
// # Replication
//
// TestSimReplication runs two or three stores (sites), of which the first is a cluster for every third seed.
// A versioned bucket is replicated one way or, for even seeds, both ways. An unversioned bucket is
// mirrored. Both sites suffer faults, and the link between them is cut, delays requests and loses
// responses. Whenever a watermark or a wait claims that a change was delivered, the other site must
// have acknowledged it. At the end, both sites must have the same versions, tags and data.
// TestSimReplicationMutations checks that deliberate bugs in the delivery make these runs fail.
// TestSimReplicationWithAnIdleSource stops, locks out, recreates and empties the destination while no client
// writes. It fails if the source reports the destination as current for longer than the manual allows.
//
// TestSimDisaster is in cmd/ostraka/internal/simulation, because it runs the real commands.
//
// A drive hang is injected between the gateway and the drive. In the file system, it blocks only the
// watcher of the drive's path. Drives hold locks during I/O, and a goroutine that waits for a lock stops
// the virtual clock.
package sim
