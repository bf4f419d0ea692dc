// Package compression decides how a point is compressed when it is "stored fast", which means with light compression or none. A node
// does that for very large points, and for large ones while their group lags. Package ingest reports how long each method takes, and
// package gc applies full compression when the node is idle.
package compression
