// Package stall limits the time for which work may make no progress. Use it in place of
// context.WithTimeout wherever the duration depends on the amount of data, or on the speed of a
// disk or a link.
package stall
