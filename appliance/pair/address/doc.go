// Package address moves the service address of a gateway pair to the machine that is the primary.
//
// The address has a kernel lifetime of two seconds and must be renewed, so a process that is killed
// or frozen loses it. It is added as a host address, so the machine's own connections do not use it
// as their source. The new holder announces it with gratuitous ARP or with neighbor advertisements,
// and provokes a reset of the connections that hosts had to the former holder.
//
// The process needs the capabilities CAP_NET_ADMIN and CAP_NET_RAW, and the socket families
// AF_NETLINK and AF_PACKET.
package address
