package frontend

import (
	"encoding/binary"
	"encoding/hex"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
)

// socket is a connected TCP socket on this computer.
type socket struct {
	remote netip.AddrPort
	uid    string
	inode  string
}

// socketsAt returns the connected TCP sockets with a local address. Connections to different
// servers can share that address.
func socketsAt(local netip.AddrPort) []socket {
	const attempts = 3 // the kernel's list can skip a socket while others are being closed
	local = netip.AddrPortFrom(local.Addr().Unmap().WithZone(""), local.Port())
	for range attempts {
		sockets := slices.Concat(listedAt("/proc/net/tcp", local), listedAt("/proc/net/tcp6", local))
		if len(sockets) > 0 {
			return sockets
		}
	}
	return nil
}

// listedAt searches one of the kernel's lists, which can also repeat a socket. See proc_net(5).
func listedAt(file string, local netip.AddrPort) (sockets []socket) {
	const localAddress, remoteAddress, state, uid, inode = 1, 2, 3, 7, 9 // indexes of the columns
	const listening = "0A"
	table, _ := os.ReadFile(file) // IPv6 may be turned off
	for line := range strings.Lines(string(table)) {
		f := strings.Fields(line)
		if len(f) <= inode || listedAddress(f[localAddress]) != local {
			continue
		}

		closed := f[inode] == "0" // such a socket is listed as root's
		if closed || f[state] == listening {
			continue
		}

		s := socket{remote: listedAddress(f[remoteAddress]), uid: f[uid], inode: f[inode]}
		if !slices.Contains(sockets, s) {
			sockets = append(sockets, s)
		}
	}

	return sockets
}

// listedAddress parses an address such as 0100007F:2A39, whose 32-bit words are in the processor's
// byte order. Other text gives the zero value.
func listedAddress(text string) netip.AddrPort {
	hexIP, hexPort, _ := strings.Cut(text, ":")
	port, err := strconv.ParseUint(hexPort, 16, 16)
	if err != nil {
		return netip.AddrPort{}
	}

	ip, err := hex.DecodeString(hexIP)
	if err != nil || len(ip)%4 != 0 {
		return netip.AddrPort{}
	}

	for word := range slices.Chunk(ip, 4) {
		binary.NativeEndian.PutUint32(word, binary.BigEndian.Uint32(word))
	}

	addr, _ := netip.AddrFromSlice(ip)
	return netip.AddrPortFrom(addr.Unmap(), uint16(port))
}

// clientSocket returns the socket with which a client on this computer has connected to this
// process.
func clientSocket(client netip.AddrPort) (_ socket, found bool) {
	sockets := socketsAt(client)
	if len(sockets) > 1 {
		sockets = slices.DeleteFunc(sockets, connectsElsewhere)
	}
	if len(sockets) != 1 {
		return socket{}, false
	}
	return sockets[0], true
}

// connectsElsewhere reports whether the server of a socket is another process.
func connectsElsewhere(s socket) bool {
	return !slices.ContainsFunc(socketsAt(s.remote), func(accepted socket) bool { return hasSocket(os.Getpid(), accepted) })
}
