// Package tests holds the whole-system tests of Weir, one folder for each kind.
//
//	lint/       the house rules that can be tested
//	stamp/      a stamped workload, its history, and the checker that a volume is a prefix of it
//	guest/      a Debian kernel with an initramfs of our own under QEMU
//	wire/       the wire workload: a file system, and fourteen steps that change it
//	harness/    starts the real binary, waits until it is ready, ends it by its process id
//	guide/      runs the commands of a page of the manual, and compares what they print
//	logwrites/  replays a device's writes up to a flush, for losses of power
//	truth/      workloads that know the class of each change
//	learned/    makes what short packs know beforehand
//	peers/      other NBD and iSCSI servers, for benchmarks; s3server/ is the S3 server of the tests
//	system/     the tests themselves; `make system` runs them
//	browser/    the pages in a real Chromium; `make browser` runs them
//	bench/      measurements beside other servers; `make bench` runs them
//
// The tests of the rooms stand beside their code. These here start the real binary and drive it with clients and
// kernels that others wrote. packages.txt lists the Debian packages that they need; install.sh installs them,
// and the npm packages of browser/.
package tests
