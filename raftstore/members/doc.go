// Package members manages cluster membership: which nodes belong to the cluster, how healthy they
// are, and whose certificates are accepted. It builds on packages consensus and port. It knows
// about stored data only through the nodes' reports. Its components are:
//
//	Membership   adds, removes and replaces nodes, chooses voters, transfers leadership, runs the autopilot
//	Reports      holds the latest report of each member, and tracks which members are unreachable
//	Levels       finds the feature level that all members support during a rolling upgrade
//	Admission    decides whether this node accepts a certificate
//	Registrar    changes the roster of keys, on the leader
//	Enrolment    issues join tokens, and certificates for new machines
package members
