// Package cluster implements weir cluster and weir cert.
package cluster
