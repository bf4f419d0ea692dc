// Package arith is a binary arithmetic coder, with the parts from which models for it are built. It
// uses only integer arithmetic, so its output is the same on every machine. That output is part of
// the pack format.
package arith
