// Package assembly answers the calls about the journals of a group. The leader asks every node that
// stores the group for its best point, has one of them assemble it, and then adds the point to the
// State. The other nodes then find that they lack a retained point, and fill that gap from their
// own journals or from a peer.
//
// The leader keeps no state between the calls for one assembly, so the assembly continues after a
// change of the leader.
package assembly
