// Package attach attaches volumes as local block devices through the Linux kernel's NBD client.
//
// The package performs the NBD handshake and passes the sockets to the kernel (generic netlink
// family "nbd", Linux 4.12 and later, linux/nbd-netlink.h). The kernel sends the requests itself,
// so the attaching process is not in the data path. When a connection breaks, the kernel sends a
// netlink notification. Stay then opens a new connection and passes it to the device, whose
// requests wait in the meantime.
//
// A device outlives the process that attached it. The kernel therefore keeps the server's address,
// the export's name and its identity as the device's backend identifier, from which a later process
// takes the device over. No file holds any state.
//
// The kernel's client does not support TLS, and there is no workaround here: a server that requires
// TLS yields ErrTLS.
package attach
