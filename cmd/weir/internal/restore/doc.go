// Package restore implements weir restore.
package restore
