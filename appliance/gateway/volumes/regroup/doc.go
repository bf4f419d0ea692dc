// Package regroup moves a volume between two groups of one gateway, and finishes moves that were
// interrupted.
package regroup
