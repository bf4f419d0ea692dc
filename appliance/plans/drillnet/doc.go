// Package drillnet is the isolated network of a drill: an Ethernet switch and IPv4 router in user
// space.
//
// Each NIC is a UDP tunnel on the loopback interface, with one frame in each datagram (libvirt's
// <interface type='udp'>). The switch's socket is connected to the NIC's, so the kernel discards
// datagrams from any other address. The package has no other sockets, and therefore no frame can
// reach a real network.
//
// NICs on the same network exchange all frames. IPv4 is also routed between networks. The switch
// does not know the guests' subnets or routers, so it answers every ARP request for an address that
// no machine on that network is known to have. It learns the machines' addresses from their ARP
// packets and from its own DHCP leases. A packet for an address that no machine has is dropped
// without a reply, because that machine may still be booting, and is recorded for [Switch.Outside].
//
// Frames are untrusted. Every table has a limit for each NIC, and the switch queues at most one
// packet for each NIC.
package drillnet
