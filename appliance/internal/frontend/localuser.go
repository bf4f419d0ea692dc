package frontend

import (
	"net"
	"os"
	"os/user"
	"slices"
	"strconv"

	"github.com/weirstor/weir/intercept/ident"
)

// qemuUsers are the users under which the distributions' libvirt runs QEMU.
var qemuUsers = []string{"libvirt-qemu", "qemu"}

// privileged reports whether a client has connected over loopback as root, as the daemon's user, or
// as libvirt's QEMU. The look-up takes milliseconds, so it is skipped for the volumes whose access
// does not depend on it.
func (g *admission) privileged(volume ident.UUID, client net.Addr) bool {
	if !addressOf(client).IsLoopback() || !g.table.ClosedByDefault(volume) {
		return false
	}
	owners := socketsAt(client.(*net.TCPAddr).AddrPort())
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
