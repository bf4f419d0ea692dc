package frontend

import (
	"encoding/binary"
	"encoding/hex"
	"math"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// socket is a connected TCP socket on this computer.
type socket struct {
	remote netip.AddrPort
	uid    string
	inode  string
}

// connectedSocket asks the kernel for the socket with the given ends. Unlike socketsAt, it takes the
// same short time with any number of sockets, and never skips one. See sock_diag(7).
func connectedSocket(local, remote netip.AddrPort) (_ socket, found bool) {
	// The offsets in struct inet_diag_req_v2, and in struct inet_diag_msg.
	const localPort, remotePort, localAddress, remoteAddress, cookie, requestSize = 8, 10, 12, 28, 48, 56
	const state, uid, inode, replySize = 1, 64, 68, 72

	request := []byte{0: unix.AF_INET6, 1: unix.IPPROTO_TCP, requestSize - 1: 0}
	if local.Addr().Unmap().Is4() {
		request[0] = unix.AF_INET
	}
	binary.BigEndian.PutUint16(request[localPort:], local.Port())
	binary.BigEndian.PutUint16(request[remotePort:], remote.Port())
	copy(request[localAddress:], local.Addr().Unmap().AsSlice())
	copy(request[remoteAddress:], remote.Addr().Unmap().AsSlice())
	binary.NativeEndian.PutUint64(request[cookie:], math.MaxUint64) // INET_DIAG_NOCOOKIE

	conn, err := netlink.Dial(unix.NETLINK_SOCK_DIAG, nil)
	if err != nil {
		return socket{}, false
	}
	defer conn.Close()

	header := netlink.Header{Type: unix.SOCK_DIAG_BY_FAMILY, Flags: netlink.Request}
	replies, err := conn.Execute(netlink.Message{Header: header, Data: request})
	if err != nil || len(replies) != 1 || len(replies[0].Data) < replySize {
		return socket{}, false
	}

	// Without such a connection, the kernel answers with a listener at the local address. A closed
	// socket has no inode, and is reported as root's.
	reply := replies[0].Data
	number := func(at int) string { return strconv.FormatUint(uint64(binary.NativeEndian.Uint32(reply[at:])), 10) }
	s := socket{remote: remote, uid: number(uid), inode: number(inode)}
	return s, reply[state] != unix.BPF_TCP_LISTEN && s.inode != "0"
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
