// Package planmove orders the cutovers of a planned move whose machines belong to several gateways.
//
// As in a failback, the decisions are changes of one [Record] in Raft. Each gateway reports how far
// its cutovers have come, and receives in reply how far they may go. [Participate] is the gateway's
// side.
//
// # Invariants
//
//   - No machine stops before every machine is drained or has failed. The last step stops first.
//   - No group is fenced before every machine is verified or has failed. That moment is the switch.
//   - A machine that fails before the switch stays at home. So do the machines of later steps, unless it is optional.
//   - A gateway may roll a cutover back at any time before its fence, so the loss of the node leaves no machine paused. The node
//     therefore starts a machine only if the cluster shows its fence, whatever the record says.
package planmove
