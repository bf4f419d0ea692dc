// Package node runs the provider node of this process, and implements the commands that work on a
// stopped node: joining a cluster, managing keys, rebuilding the index and recovering a lost
// cluster.
package node
