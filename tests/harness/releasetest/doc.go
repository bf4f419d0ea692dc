// Package releasetest gives tests the binary of the newest release, and the files that each release
// has written.
//
// The files are archives in the directory testdata/released of the calling test's package. The flag
// -write-released creates those of the newest release; see package tests/compat. Their keys and
// certificates protect nothing else.
package releasetest
