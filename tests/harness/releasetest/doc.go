// Package releasetest gives tests the binaries of earlier releases, and the files that those
// binaries have written.
//
// The files are archives in the directory testdata/released of the calling test's package. The flag
// -write-released creates those of one release; see package tests/compat. Their keys and
// certificates protect nothing else.
package releasetest
