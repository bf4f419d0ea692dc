// Package memory implements target.Device in memory, for tests and for benchmarking a frontend
// without real storage.
package memory
