// Package backup saves and restores the configuration in a data directory, without the volume data.
// The configuration is the identity of the gateway or node, its certificates, users, access rules
// and hooks. With a backup, a reinstalled gateway or node keeps its identity in the cluster. Its
// data comes back by replication (weir group restore, or rejoining the node). The backup of a node
// also has the recovery plans, the sites and the minimum retention.
//
// A backup is a tar archive. Its first file, weir-backup.json, gives the format version and lists
// the other files with their SHA-256, so that a truncated or modified backup is rejected before
// anything is written. A backup contains private keys and secrets.
package backup
