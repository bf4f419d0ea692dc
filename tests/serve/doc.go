// Package serve tests weir failover --serve, and plans that serve volumes, with real daemons and
// QEMU's iSCSI initiator.
package serve
