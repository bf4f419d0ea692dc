package frontend

import (
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/user"
	"slices"
	"strconv"
	"strings"

	"github.com/weirstor/weir/intercept/ident"
)

// qemuUsers are the users under which the distributions' libvirt runs QEMU.
var qemuUsers = []string{"libvirt-qemu", "qemu"}

// privileged reports whether a client has connected over loopback as root, as the daemon's user, or as libvirt's QEMU. The look-up
// takes milliseconds, so it is skipped for the volumes whose access does not depend on it.
func (g *admission) privileged(volume ident.UUID, client net.Addr) bool {
	if !addressOf(client).IsLoopback() || !g.table.ClosedByDefault(volume) {
		return false
	}
	const attempts = 3 // the kernel's list can skip a socket while others are being closed
	for range attempts {
		if owners := socketsAt(client.(*net.TCPAddr).AddrPort()); len(owners) > 0 {
			return !slices.ContainsFunc(owners, unprivileged)
		}
	}
	return false
}

func unprivileged(s socket) bool {
	uid := s.uid
	if uid == "0" || uid == strconv.Itoa(os.Geteuid()) {
		return false
	}
	u, err := user.LookupId(uid)
	return err != nil || !slices.Contains(qemuUsers, u.Username)
}

type socket struct{ uid, inode string }

// socketsAt returns the connected TCP sockets with a local address. See proc_net(5).
func socketsAt(local netip.AddrPort) (sockets []socket) {
	const address, state, uid, inode, listening = 1, 3, 7, 9, "0A"
	mapped := local.Addr().As16()
	for file, ip := range map[string][]byte{"/proc/net/tcp": local.Addr().Unmap().AsSlice(), "/proc/net/tcp6": mapped[:]} {
		var wanted []byte
		for word := range slices.Chunk(ip, 4) {
			wanted = fmt.Appendf(wanted, "%08X", binary.NativeEndian.Uint32(word))
		}
		wanted = fmt.Appendf(wanted, ":%04X", local.Port())
		table, _ := os.ReadFile(file) // IPv6 may be turned off
		for line := range strings.Lines(string(table)) {
			// A closed socket has no inode, and is listed as root's.
			if f := strings.Fields(line); len(f) > inode && f[address] == string(wanted) && f[state] != listening && f[inode] != "0" {
				sockets = append(sockets, socket{f[uid], f[inode]})
			}
		}
	}
	return sockets
}
