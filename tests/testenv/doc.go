// Package testenv has the helpers that the tests of all packages share: prerequisites, seeds, waiting for a state, and
// loopback addresses.
//
// It imports nothing else from this module. Any test may import it, and no product code may.
package testenv
