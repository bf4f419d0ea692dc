// Package suite lists the tests of the module, and decides how each tier runs them.
//
//   - The quick tier is `make test`. It passes -short, and builds only Weir and its tests.
//   - The extra tier is `make test-extra`, which CI runs after the quick tier. It passes -short too, and has the runs with the race
//     detector, the tests that need an S3 server, and the slowest of the other tests.
//   - The full tier is `make test-full`. It runs every test at full length without the race detector, and with -short under it.
//   - The soak tier is the first part of `make soak`. It has only runs with the race detector, including the slow ones.
//
// Plain `go test` runs the tests of the quick tier, or those that -run selects from any tier.
// Package testenv arranges that.
//
// The race detector is used only for packages that start goroutines. The doc comment of a test may
// have one directive for its tier, and one for the race detector:
//
//	//weir:extra           The test runs in the extra tier instead of the quick tier.
//	//weir:full-only       The test runs only in the full tier.
//	//weir:heavy           The test runs only in the full tier, and needs a processor of its own, usually for an emulated guest.
//	//weir:race-soak-only  Only the soak tier runs the test with the race detector.
//	//weir:no-race         No tier runs the test with the race detector.
//	//weir:race            All tiers but the quick one run the test with the race detector.
//
// Above the package clause of a test file, //weir:race-soak-only applies to the whole package.
// Packages whose tests start whole clusters or servers use it, and mark the tests that exercise
// concurrency with //weir:race.
package suite
