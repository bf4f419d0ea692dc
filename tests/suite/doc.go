// Package suite lists the tests of the module, and decides which of them run in each tier and with the race detector.
//
// There are two tiers. The quick tier is `make test`: it passes -short, and uses the race detector for packages that
// start goroutines. The full tier is `make test-full`: it runs every test at full length, and uses the race detector
// for all packages except those that only drive other processes.
//
// A directive in the doc comment of a test changes how the test is run:
//
//	//weir:full-only       The test runs only in the full tier.
//	//weir:heavy           The test runs only in the full tier, and needs a processor of its own, usually for an emulated guest.
//	//weir:race-full-only  The quick tier runs the test without the race detector.
//	//weir:no-race         Neither tier runs the test with the race detector.
//	//weir:race            Both tiers run the test with the race detector.
//
// Above the package clause of a test file, //weir:race-full-only applies to the whole package. Packages whose tests start
// whole clusters or servers use it, and mark the tests that exercise concurrency with //weir:race.
package suite
