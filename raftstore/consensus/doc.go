// Package consensus runs Raft for one node and guards the replicated meta.State. It knows nothing
// about packs or disks, and calls the rest of the node only through Hooks. Its main types are:
//
//	DataDir      the data directory: its lock, its identity, Raft's files, and recovery when they are lost
//	Server       the Raft server, through which other packages read the State and propose commands. It owns:
//	fsm                  the State, its lock, and the Observer
//	leadership           follower -elected-> initializing -all applied-> leading -> follower
//	catchUpTracker       replaying the log -leader's commit index applied-> caught up -out of contact-> replaying the log
//	voteHold             stops a copied directory from voting until it has caught up or all voters have answered
//	inspectingTransport  inspects each request from a peer before Raft handles it
//	addressBook          the current addresses of nodes whose address in the Raft configuration is outdated
//	Discovery            asks the other nodes for those addresses
package consensus
