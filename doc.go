// Package weir is a storage-appliance gateway: source servers attach volumes over iSCSI or NBD, every write is
// classified in the path, logged locally, packaged at the granularity that suits it, replicated to a Raft-backed
// provider cluster and applied to the disks of destination VMs.
//
// The rooms, in the order in which a write travels:
//
//	cmd/weir/      flags and wiring only
//	target/        the frontends, NBD server and iSCSI target: protocol in, Device calls out
//	intercept/     the write path: Volume, Group, write log, views, base, epochs
//	classify/      what a write is: in-path tags, file-system knowledge, how hard packaging searches
//	replicate/     from sealed epoch to committed point: choice of encoding, packs, sessions, shipping, resync
//	raftstore/     the provider: Raft FSM, pack store, snapshot index, disks, repair, garbage collection
//	admin/         REST API, event stream, metrics, web UI
//	appliance/     roles composed into a running system, configuration, certificates, first boot
//	tests/         whole-system tests: foreign clients, real kernels, crash, network faults, benchmarks
//
// docs/house.md names the function behind each decision; docs/concepts.md has the words.
//
// # Allowed imports
//
// Imports point one way. A room may import itself, its own sub-packages and the rooms named behind it, nothing else
// of this module; the test in tests/lint holds the tree to this table.
//
//	target      -
//	classify    target
//	intercept   target, classify
//	replicate   target, classify, intercept
//	raftstore   target, classify, intercept/durable, intercept/ident, intercept/leaf, intercept/vfs, replicate
//	admin       target/backoff, target/crc32c, intercept/durable
//	appliance   target, classify, intercept, replicate, raftstore, admin
//	cmd         appliance, admin
//	tests       everything
//
// intercept/ident (names of groups, volumes and points), intercept/leaf (leaf and state hash), intercept/vfs and intercept/durable (how a
// file is replaced so that no crash leaves a part of it) import nothing of this module but each other and the small things.
//
// Test code in any package may also import tests/testenv.
//
// # Small things, once
//
// target.Range for bytes and leaf.Run for blocks, target/crc32c for checksums, target/backoff for trying again, target/errkind for
// what an error means. They lie in the first room, where all may look.
//
// admin knows the system only through the interface that it declares; appliance implements it.
package weir
