package api

// MovedAction is the advice for a group that was cut over.
//
// Deprecated: Use Elsewhere.Action, which names the group.
const MovedAction = "its servers run on their disks, which weir migrate domain describes; back with what they write there: weir group restore --disk VOLUME=PATH; " +
	"back to how it was at the cutover: weir group takeover; when another gateway has the group: weir migrate failback"

// ReachLeaderAction is the advice for a gateway that can reach provider nodes, but not their
// leader.
//
// Deprecated: Use LeaderUnreachableAction, which has its command on a line of its own.
const ReachLeaderAction = "check the route and the firewall between this gateway and that node; " +
	"to resume replication meanwhile, run this on a node: weir cluster transfer"

// ProtectorAdvice says how to adapt the command from ProtectCommand for a machine that does not
// attach Weir volumes.
//
// Deprecated: Use Elsewhere.Action, which chooses the command that fits the group.
const ProtectorAdvice = "for a machine that keeps running on those disks, omit --disk, and then protect it with --reuse"
