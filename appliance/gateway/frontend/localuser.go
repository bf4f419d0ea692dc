package frontend

import (
	"net"
	"os"
	"os/user"
	"slices"
	"strconv"
)

// qemuUsers are the users under which the distributions' libvirt runs QEMU.
var qemuUsers = []string{"libvirt-qemu", "qemu"}

// privileged reports whether a client runs on this computer as root, as the daemon's user, or as
// libvirt's QEMU. server is the other end of its connection.
func privileged(client, server net.Addr) bool {
	from, isTCP := client.(*net.TCPAddr)
	to, isKnown := server.(*net.TCPAddr)
	if !isTCP || !isKnown {
		return false
	}

	// Only a client on this computer has a socket with both ends of the connection.
	if s, found := connectedSocket(from.AddrPort(), to.AddrPort()); found {
		return !unprivileged(s)
	}

	// The kernel has no sock_diag, or the socket is bound to an interface. This search ignores the
	// server's end, which is safe only at an address that no other computer can have.
	if !from.IP.IsLoopback() {
		return false
	}
	owners := socketsAt(from.AddrPort())
	return len(owners) > 0 && !slices.ContainsFunc(owners, unprivileged)
}

func unprivileged(s socket) bool {
	uid := s.uid
	if uid == "0" || uid == strconv.Itoa(os.Geteuid()) {
		return false
	}
	u, err := user.LookupId(uid)
	return err != nil || !slices.Contains(qemuUsers, u.Username)
}
