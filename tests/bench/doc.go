// Command bench compares Weir's performance with that of other servers on the local machine, and
// counts the bytes that Weir sends.
//
//	go run ./tests/bench [-seconds N] [-rounds N] [-out FILE] cells writes neighbours paused cpu latency
//	go run ./tests/bench [-seconds N] [-rounds N] [-out FILE] nbd-alone iscsi-alone
//	go run ./tests/bench [-rounds N] [-log-bytes N] [-out FILE] start
//	go run ./tests/bench [-out FILE] sustained scattered extents wire
//
// The speed of a computer drifts, so whatever is compared by time takes turns (turns.go). Each
// round gives one ratio, and a table has their median and range. A server's turn lasts until it has
// caught up: Weir's standby disk and base have every write, and so has the copy of QEMU's mirror.
// Figures "during the load" leave that time out, and so do the jobs burst, latency, neighbours and
// sustained, which measure what a host notices of background work. Their servers are stopped after
// each turn.
//
//	cells       fio's NBD engine against nbdkit file, qemu-nbd, QEMU with a mirror, and Weir with replication and a standby disk
//	burst       synced 4 KiB writes directly after a burst of large cached writes, against nbdkit file
//	writes      writes of fresh data with replication against nbdkit file, both synced and both cached
//	neighbours  flushed 4 KiB writes beside a flood of 1 MiB writes: in its group, in another one, and with nbdkit file
//	paused      the cells with replication off, and each server's CPU time per request
//	cpu         the processor time of the server for one 4 KiB write, with replication off and on
//	admin       CPU time per request with and without open admin pages and metrics scrapes
//	latency     percentiles of a 4 KiB write at depth 1, with and without sealing, destaging and packaging beside it
//	sustained   bursts of a minute with replication on: the rates at start and end, and CPU and disk utilization
//	scattered   changes all over a full volume until the standby disk shows them, with and without the page cache
//	scattered-load  the same changes without a pause: processor time against nbdkit file, rate against plain writes
//	small-edits  edits of 16 bytes in random pages of 1 and 10 GiB, up to the standby disk, against the newest release
//	point-read  reads of a recent snapshot and of its clone, against nbdkit file on the standby disk
//	replay      PostgreSQL's recorded writes as fast as possible: rate, bytes and processor time against QEMU's mirror through zstd
//	pgbench     PostgreSQL on a volume for -seconds, against nbdkit file and QEMU with a mirror: transactions per second, and the lag over time
//	databases   sysbench on PostgreSQL and MariaDB on a volume: bytes against zstd on the same writes and on PostgreSQL's
//	            streamed WAL, processor time and lag; also with compressed pages, a compressed WAL and a compressing file system
//	journal     the same load on PostgreSQL for an hour; -cell is size (against the link, and an assembly), search (for a
//	            deleted file) or space (against keeping every point)
//	migration   the time to move a running database over 20 Mbit/s, against QEMU's mirror through a compressing tunnel
//	failback    space, link bytes and downtime of a volume's failback after a change of 64 MiB, at 1 and 10 GiB
//	nbd-alone   the NBD server alone, on memory, against nbdkit and go-nbd
//	iscsi-alone the iSCSI target alone, against tgtd
//	start       how long a group takes to open with a full log and a cold cache, and the disk's own throughput
//	extents     the memory of ten million dirty extents on a volume of 1 TiB
//	groups      the resources that 200 idle groups use, and their effect on a busy group
//	memory      peak memory of gateway and node under load, at their minimum settings
//	first-sync  an image of -image-mib through gateway and node to a standby disk, beside zstd and dd;
//	            -cell ratios runs only the rows that its table of ratios needs
//	classes     the same with and without each use of the class of a write
//	importance  the lag of a database beside eight first copies at 20 Mbit/s, with and without the tags
//	pair        stable 4 KiB writes in a pair of gateways against a single one, also with a delay on the mirror link (needs root)
//	pair-resync the bytes that the secondary of a pair gets after a restart (needs root)
//	wire        the wire workload on an ext4 file system: bytes of the provider connection, one epoch for each step
//	classifier  the wire and night workloads and a large epoch, packaged with the built-in model and with fixed rules
//	link        the bytes that each workload of a protected VM sends, beside zstd, with and without a local copy (needs root)
//	link-speed  the time until the other site has a database's writes, new programs or random data, on five lines
//	            from 20 to 1,000 Mbit/s, against QEMU's mirror as installed and with BBR; -out also rewrites the README's table
//	site        the first copy of five Debian servers with weir protect vm --all, against the tuned mirror and restic's bytes
//	way-back    an export, a large file, a revert, a restore and a failback of -seconds each, on four lines, and the work
//	            with files at 80 ms, against what the line allows; -cell selects a line (needs root)
//	demo        the bytes that each class sends in weir demo
//	class-paths the bytes and the processor time of each class's packaging, against the same example with its class ignored
//	life        each step in the life of a VM with -image-mib of data, against restic's backup and restore (needs root)
//	idle-vm     the processor time and the writes of an idle VM (needs root)
//	idle-packs  the processor time of an idle node with many packs, against one with none
//	truth       the five classes against workloads whose changes are known (needs root)
//	packaging   the bytes and speed of each sensitivity; -cell ext4 shows the effect of the index
//	fleet       400 simulated machines on four gateways and three nodes for -seconds, against 40
//
// The jobs databases, migration, link-speed, site, replay and journal need root and the packages of
// tests/bench/packages.txt, and keep their images in build/bench. A run of the first two lasts up
// to three minutes by default, and databases runs each case once. For the first four, -cell is a
// regular expression, and -out keeps the other rows of the same commit and processor.
//
// With -out, each table replaces the text between the markers "<!-- begin JOB -->" and "<!-- end
// JOB -->" in FILE.
//
// # Other benchmarks
//
// docs/dev/benchmarks.md has the tables of the jobs that make bench runs. Run the other jobs and
// the following commands before and after a change to the code that they measure.
//
// Databases at a higher rate or beside busy cores, the life of a VM with ten times the data, and an
// hour with 400 machines:
//
//	go run ./tests/bench -cell '300|busy' databases
//	go run ./tests/bench -image-mib 5120 life
//	go run ./tests/bench -seconds 3600 fleet
//
// The life of a VM at 100 Mbit/s:
//
//	unshare --net go test ./tests/bench/life -bench Life -benchtime 1x -timeout 0 -slow-link
//
// A VM's rounds, first copy, write rate and pauses, and the same for a server:
//
//	TMPDIR=/dev/shm go test ./tests/system -run - -bench '^BenchmarkVM' -benchtime 3x
//	go test ./tests/system -v -run TestProtectedServerFigures -server-figures
//
// Weir's share of a drill and a failover, and a host's pause during each fault of a pair:
//
//	go test ./tests/system -v -run TestRecoveryFigures -recovery-figures small
//	TMPDIR=/dev/shm go test -v -run '^TestPair$' ./tests/system -pair-rounds=22 -pair-timeout=1s
//
// The bytes of a small edit without a local copy, and of catching up after an outage:
//
//	go test -v -run TestBytesPerEditedPage ./raftstore
//	go test -v -run TestOutageCost ./replicate
//
// The bytes of a restore, and of a first copy from a seed:
//
//	go test -v -run 'TestBytesOnTheLink|TestGuideSeed' ./tests/restore
//
// The bytes of a revert and of a second server with the same files, and the downtime of a VM's
// failback:
//
//	go test -v -run 'TestFetchIsCompressed|TestSecondServer|TestFailbackFigures' ./tests/system
//
// The lag of a database beside eight first copies, with and without the tags:
//
//	TMPDIR=/dev/shm go test ./replicate -run - -bench Importance
//
// The speed of indexing and of tagging:
//
//	go test ./replicate/codec ./classify -run - -bench 'Scan|Tag$'
//
// The accuracy of the tags:
//
//	go run ./tests/record build/writes
//	weir train --judge shipped --judge-seeds 0 --judge-writes build/writes/judge
//
// The model against an oracle that tries every option:
//
//	weir train --judge shipped
//
// Commits, the store, deduplication, standby disks, encryption, and a lookup in the journal of a
// week:
//
//	go test ./raftstore/... -run - -bench .
//
// First sync, scattered writes and reads, against an earlier release:
//
//	sudo tests/bench/store/rates.sh bin/weir OLD_WEIR IMAGE
//
// The commands that compare the space in the store with that of restic and borg:
//
//	go doc ./tests/bench/store
package main
