// Package testenv has the helpers that the tests of all packages share: prerequisites, seeds,
// waiting for a state, and loopback addresses.
//
// Importing it has two effects on a test binary. PATH gets the directories of system programs.
// Unless -run selects the tests, those outside the quick tier are skipped, so that plain `go test`
// needs no runner.
//
// It imports only tests/suite from this module. Any test may import it, and no product code may.
package testenv
