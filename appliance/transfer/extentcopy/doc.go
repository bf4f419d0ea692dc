// Package extentcopy copies byte ranges of a disk and leaves out the zeroes, so that the
// destination stays sparse. Import and export both use it. The caller finds the ranges and syncs
// the destination.
package extentcopy
