// Command bench measures Weir beside other servers on the machine that it runs on, and counts what Weir sends.
//
//	go run ./tests/bench [-seconds N] [-rounds N] [-out FILE] cells writes neighbours paused cpu latency
//	go run ./tests/bench [-seconds N] [-rounds N] [-out FILE] nbd-alone iscsi-alone
//	go run ./tests/bench [-rounds N] [-log-bytes N] [-out FILE] start
//	go run ./tests/bench [-out FILE] sustained scattered extents wire
//
// Servers that are compared run cell by cell and round by round in turn, so that all of them meet the same noise; what
// counts are the ratios within a round, of which the median is printed.
//
//	cells       fio's NBD engine against nbdkit file, nbdkit null, qemu-nbd, and Weir with replication and a disk
//	writes      writes of fresh data with replication against nbdkit file, both synced and both cached
//	neighbours  flushed 4 KiB writes beside a flood of 1 MiB writes: in its group, in another one, and with nbdkit file
//	paused      the same with replication off, and the processor time of each server for one request
//	cpu         the processor time of the server for one 4 KiB write, with replication off and on
//	admin       processor time per request with pages open and metrics scraped, by that without
//	latency     percentiles of a 4 KiB write at depth 1, with and without sealing, destaging and packaging beside it
//	sustained   bursts of a minute with replication on: the rates at start and end, and what was busy
//	scattered   changes all over a full volume until the standby disk shows them, with and without the page cache
//	nbd-alone   the NBD server alone, on memory, against nbdkit and go-nbd
//	iscsi-alone the iSCSI target alone, against tgtd
//	start       how long a group takes to open with a full log, nothing of it cached, and what the disk itself gives
//	extents     the memory of ten million dirty extents on a volume of 1 TiB
//	groups      what 200 idle groups cost gateway and node, and a busy group beside them
//	memory      the most that gateway and node take under load, at their least setting
//	first-sync  an image of -image-mib through gateway and node to a standby disk, beside zstd and a plain copy
//	classes     the same with and without each use of the class of a write
//	wire        the wire workload on an ext4 file system: bytes of the provider connection, one epoch for each step
//
// With -out the tables replace those of earlier runs in FILE, between the marks that name them.
package main
