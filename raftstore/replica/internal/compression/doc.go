// Package compression decides how large points are compressed when they must be stored fast. Package ingest reports how long each
// method takes, and package gc recompresses the data when the node is idle.
package compression
