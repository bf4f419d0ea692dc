// Package contact tracks when each gateway last contacted the provider cluster, and what it
// reported.
//
// A gateway requests the cluster's status every second, even when it is idle. The node that
// receives the call records it in its Tracker. Nodes exchange their Calls, so that the information
// survives the loss of that node. It does not go through Raft, because it changes every second and
// is needed most when the cluster is in trouble.
//
// Times are measured with the monotonic clock and are exchanged as ages. The wall clock is used
// only for the time during which a node was not running, and that time never counts as silence of a
// gateway.
package contact
