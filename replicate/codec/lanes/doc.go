// Package lanes provides vectorised comparison and hashing for the inner loops of packaging. In
// plain Go, these loops take half the time of packaging copied data.
//
// Each function has a reference implementation in Go. On amd64 processors with AVX2, assembly code
// with the same result does most of the work. The tests compare the two.
package lanes
