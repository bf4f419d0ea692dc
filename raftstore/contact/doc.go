// Package contact knows when each gateway was last heard by the provider cluster, and what it said then.
//
// A gateway asks for the cluster's status every second, idle or not. The node that is asked notes the call in its Book. Nodes pass
// their Calls on to one another, so that the knowledge outlives the node that heard. None of it goes through Raft: it changes every
// second, and is wanted most when the cluster is in trouble.
//
// Ages are measured by the monotonic clock, and travel as ages. Only the time in which a node did not run is taken from the wall
// clock, and that time never counts as silence.
package contact
