// Package ranges implements sets of bytes or blocks as sorted lists of ranges.
package ranges
