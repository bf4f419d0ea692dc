// Package lanes compares and hashes many bytes at once: the inner loops of packaging, which in plain Go take half the time of
// packaging copies.
//
// Each function has one definition in Go. On amd64 processors with AVX2 an assembly of the same result does the bulk of
// the work; the tests compare the two.
package lanes
