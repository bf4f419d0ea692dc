// Package members is the membership of the cluster: which nodes belong to it, how they are doing, and whose certificates count. It
// calls packages consensus and port, and knows of content only what the nodes report.
//
//	Membership   joining, removing and replacing nodes, votes, the lead, the autopilot
//	Reports      the last report of each member, and who is silent
//	Levels       what all members can apply, in a rolling upgrade
//	Admission    whether a certificate counts at this node
//	Registrar    changes the roster of keys, at the leader
//	Enrolment    tokens, and certificates for newcomers
package members
