// Package tests holds the tests of the whole system and the tools that run them. Unit tests stand
// beside their code.
//
//	runner/     builds and runs all tests; `make test` calls it
//	suite/      decides which tests run in which tier
//	testenv/    helpers for the tests of every package: waiting, seeds, prerequisites
//	lint/       checks the rules in CONTRIBUTING.md that can be tested
//	compat/     checks the exported Go API against each release
//	system/     starts the real binary and drives it with independent clients and kernels
//	operator/   drives two gateways and a node with random commands, and checks them against a model
//	administrator/
//	            applies random libvirt commands to a protected VM, and checks every recovery point
//	follow/     moves a protected VM between two hosts, and checks that its protection follows
//	initramfs/  prepares a server with the real initramfs-tools and dracut, in a chroot
//	browser/    checks the web pages in Chromium
//	image/      uses the appliance in VMs with only its screen and a browser
//	bench/      measures Weir beside other servers; `make bench` runs it
//	harness/    starts and stops the real binary, and builds test networks
//	guest/      boots a Debian kernel with a small initramfs in QEMU
//	guide/      runs the commands of a page of the manual and compares their output
//	stamp/      a workload of self-describing blocks, and the check that a volume holds a prefix of it
//	logwrites/  replays the writes of a device up to a flush, to simulate power loss
//	truth/      workloads that know the class of each change
//	wire/       the 14-step workload that measures bytes on the wire
//	learned/    generates the built-in model of short packs
//	peers/      other NBD and iSCSI servers, for benchmarks
//	s3server/   the S3 server that tests use
//
// packages.txt lists the Debian packages that the tests need. install.sh installs them, and the npm
// packages of browser/.
package tests
