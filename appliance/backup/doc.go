// Package backup keeps the configuration of a data folder apart from the data: who the gateway or node is, its certificates,
// users, access rules and hooks. With it a machine that is installed anew is the same one to the others; what it had comes
// back by replication (weir group restore, or a node that joins anew).
//
// A backup is a tar archive. Its first file, weir-backup.json, names the version of the format and lists the others with their
// SHA-256, so that one which was cut off or changed is refused before anything is written. It holds private keys and secrets.
package backup
