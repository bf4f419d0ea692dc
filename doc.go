// Package weir is a storage gateway. Hosts attach volumes over iSCSI or NBD. Every write is
// classified, logged, packaged at the granularity that suits it, and replicated to a Raft-backed
// provider cluster, which keeps recovery points and applies them to the disks of destination VMs.
//
// docs/dev/architecture.md follows a write through the packages, and docs/concepts.md defines the
// terms.
//
// # Allowed imports
//
// Imports point one way. A top-level directory may import its own packages and those listed beside
// it, and nothing else of this module. A test in tests/lint checks the tree against this table.
//
//	target      -
//	classify    target
//	intercept   target, classify
//	replicate   target, classify, intercept
//	raftstore   target, classify, intercept/durable, intercept/ident, intercept/leaf, intercept/mirror/mirrortest, intercept/poison, intercept/vfs, replicate
//	docs        -
//	admin       target/backoff, target/crc32c, target/release, target/shell, target/textfile, intercept/durable, intercept/vfs, docs
//	appliance   target, classify, intercept, replicate, raftstore, admin
//	cmd         appliance, admin, target/release, target/shell, target/textfile
//	tests       everything
//
// Test code in any package may also import tests/testenv and the packages below it. Only test code
// may import a package whose name ends in "test".
//
// Package admin knows the system only through the interfaces that it declares, and package
// appliance implements them.
//
// # Shared building blocks
//
// Look here before writing a new one:
//
//	target.Range         a range of bytes
//	target/ranges        sets of ranges
//	target/backoff       delays between retries
//	target/ratelimit     limiting the bytes per second of background work
//	target/stall         limiting the time for which work makes no progress
//	target/crc32c        checksums
//	target/errkind       the kinds of errors
//	target/release       this release, and the check of a peer's release
//	target/textfile      reading passwords, tokens, credential files and PEM files
//	admin/strict         reading YAML settings
//	target/shell         quoting values in printed commands, and putting the commands on lines of their own
//	intercept/ident      identifiers of groups, volumes and recovery points
//	intercept/leaf       block hashes, state hashes and runs of blocks
//	intercept/poison     marking and recognizing sectors whose content is lost
//	intercept/vfs        the file system interface; its package reserve defines the space that repeatable work leaves free
//	intercept/durable    replacing a file atomically and durably
//	replicate/dial       connecting to a provider node, through a web proxy if one is set, and tuning the connection
//	replicate/blockdiff  comparing the block hashes of two versions of a volume
package weir
