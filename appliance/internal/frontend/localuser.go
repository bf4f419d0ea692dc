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

// privileged reports whether a client has connected over loopback as root, as the daemon's user, or
// as libvirt's QEMU. server is the other end of its connection.
func privileged(client, server net.Addr) bool {
	if !addressOf(client).IsLoopback() {
		return false
	}

	from, to := client.(*net.TCPAddr).AddrPort(), server.(*net.TCPAddr).AddrPort()
	if s, found := connectedSocket(from, to); found {
		return !unprivileged(s)
	}

	// The kernel has no sock_diag, or the socket is bound to an interface.
	owners := socketsAt(from)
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
