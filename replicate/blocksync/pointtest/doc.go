// Package pointtest serves recovery points from memory, for the tests of code that reads them
// through package blocksync.
package pointtest
