// Package demo demonstrates and verifies replication for a new user. Everything runs in one process
// on loopback. The demo replays a recorded workload on a real file system (see package trace)
// through NBD. It then reads the volume through iSCSI, and compares both the volume and the standby
// disk with the written data, byte by byte.
//
// The reference copy of the written data is kept in memory, so the check trusts neither the gateway
// nor the provider.
package demo
