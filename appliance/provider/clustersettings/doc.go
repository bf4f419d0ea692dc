// Package clustersettings brings the settings that Raft holds into the backup of a node's
// configuration: the recovery plans, the sites, the defaults, the minimum retention, the locks and
// the revocations. A backup is read from files, also while the node is stopped, so the node keeps a
// copy of them in a file. A node that starts a cluster from a restored backup sets them again.
package clustersettings
