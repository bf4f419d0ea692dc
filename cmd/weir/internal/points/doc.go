// Package points implements the commands for recovery points: weir snapshot, weir clone and weir
// pin.
package points
