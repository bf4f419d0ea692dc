package frontend

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/time/rate"
)

// ownerSessionsMax is the number of sessions above which socketOwner is skipped, because its time
// grows with the number of sockets.
const ownerSessionsMax = 128

// newOwnerLookups limits the calls of socketOwner, each of which reads much of /proc. Beyond the
// limit, a client counts as remote.
func newOwnerLookups() *rate.Limiter {
	const perSecond = 4
	return rate.NewLimiter(perSecond, ownerSessionsMax)
}

// socketOwner returns the ID of the process on this computer that has a client's TCP connection to
// a volume, or 0. Only root can find the processes of other users.
func (g *admission) socketOwner(export string, client net.Addr) int {
	if strings.Contains(export, "@") || !isOwnAddress(addressOf(client)) || len(g.table.Sessions()) > ownerSessionsMax {
		return 0
	}
	if !g.ownerLookups.Allow() {
		return 0
	}

	s, found := clientSocket(client.(*net.TCPAddr).AddrPort())
	if !found {
		return 0
	}

	for _, pid := range numbersIn("/proc") {
		if hasSocket(pid, s) {
			return firstOwner(pid, s)
		}
	}

	return 0
}

// firstOwner returns the oldest ancestor of a process that has the socket too, because a child may
// have inherited it only briefly.
func firstOwner(pid int, s socket) int {
	b, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	_, rest, _ := strings.Cut(string(b), "\nPPid:")
	var parent int
	if _, err := fmt.Sscan(rest, &parent); err == nil && hasSocket(parent, s) {
		return firstOwner(parent, s)
	}
	return pid
}

func hasSocket(pid int, s socket) bool {
	dir := fmt.Sprintf("/proc/%d/fd/", pid)
	return slices.ContainsFunc(numbersIn(dir), func(fd int) bool {
		link, _ := os.Readlink(dir + strconv.Itoa(fd))
		return link == "socket:["+s.inode+"]"
	})
}

// numbersIn returns the numeric names in a directory. The highest come first, because they are
// usually the newest.
func numbersIn(dir string) (numbers []int) {
	entries, _ := os.ReadDir(dir) // the process may have ended, or belong to another user
	for _, e := range entries {
		if n, err := strconv.Atoi(e.Name()); err == nil {
			numbers = append(numbers, n)
		}
	}
	slices.Sort(numbers)
	slices.Reverse(numbers)
	return numbers
}

func isOwnAddress(addr netip.Addr) bool {
	if !addr.IsValid() || addr.IsLoopback() {
		return addr.IsValid()
	}
	own, _ := net.InterfaceAddrs() // without them, the client counts as remote
	return slices.ContainsFunc(own, func(a net.Addr) bool {
		n, ok := a.(*net.IPNet)
		return ok && n.IP.Equal(addr.AsSlice())
	})
}
