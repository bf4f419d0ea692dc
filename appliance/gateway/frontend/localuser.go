package frontend

import (
	"net"
	"os"
	"os/user"
	"slices"
	"strconv"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/raftstore/clone"
)

// qemuUsers are the users under which the distributions' libvirt runs QEMU.
var qemuUsers = []string{"libvirt-qemu", "qemu"}

// privileged reports whether a client runs on this computer as root or as the daemon's user. server
// is the other end of its connection.
func privileged(client, server net.Addr) bool { return ownedBy(client, server, isAdministrator) }

// privilegedFor is privileged for a client of the named export. Drills and failovers run on clones,
// so libvirt's QEMU may open those. It gets nothing else, because a guest with user networking
// connects as its QEMU.
func (g *admission) privilegedFor(export string, client, server net.Addr) bool {
	return ownedBy(client, server, func(uid string) bool {
		return isAdministrator(uid) || (isQEMU(uid) && g.isClone(export))
	})
}

func (g *admission) isClone(export string) bool {
	return slices.ContainsFunc(g.clones.CloneDevices(), func(d *clone.Device) bool { return d.Name() == export })
}

// isCloneOfNode returns access.Client.AtNode. weir up is a node too.
func (g *admission) isCloneOfNode(export string) bool {
	return !g.proc.HasGateway() || (g.proc.Role == api.RoleAll && g.isClone(export))
}

// ownedBy reports whether a client runs on this computer as a user that accepts selects by ID.
func ownedBy(client, server net.Addr, accepts func(uid string) bool) bool {
	from, isTCP := client.(*net.TCPAddr)
	to, isKnown := server.(*net.TCPAddr)
	if !isTCP || !isKnown {
		return false
	}

	// Only a client on this computer has a socket with both ends of the connection.
	if s, found := connectedSocket(from.AddrPort(), to.AddrPort()); found {
		return accepts(s.uid)
	}

	// The kernel has no sock_diag, or the socket is bound to an interface. This search ignores the
	// server's end, which is safe only at an address that no other computer can have.
	if !from.IP.IsLoopback() {
		return false
	}
	owners := socketsAt(from.AddrPort())
	return len(owners) > 0 && !slices.ContainsFunc(owners, func(s socket) bool { return !accepts(s.uid) })
}

func isAdministrator(uid string) bool { return uid == "0" || uid == strconv.Itoa(os.Geteuid()) }

func isQEMU(uid string) bool {
	u, err := user.LookupId(uid)
	return err == nil && slices.Contains(qemuUsers, u.Username)
}
