// Package failover fails groups over to their standby disks when their gateway is lost. It runs at
// a provider node, and every step can be repeated.
//
// A failover to a chosen recovery point leaves the standby disks alone. The machine starts on a
// clone of that point, which fills new disks in the background. An instant failover does the same
// at the newest point for the volumes that have no standby disk.
//
// A request to serve a group of attached volumes first asks the gateways of the node's site which
// of them could. After the failover, it gives the group and its disks to that gateway. A group
// that was cut over needs no failover, and is served from the disks of its cutover.
//
// FinishMove makes the gateway that serves a group its home, so that no failback is expected.
//
// The cluster's record of a machine says which node has failed it over, and to which disks. It gets
// them before they are released, and every node consults it. The node's own files only hold the
// progress of that work.
package failover
