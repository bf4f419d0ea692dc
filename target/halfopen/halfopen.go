package halfopen

import (
	"net"
	"net/netip"
	"slices"
)

// Victim returns the index of the oldest connection of the host that has the most. A host that
// floods the server therefore displaces only its own connections. pending must not be empty, and
// has the oldest connection first. All peers without an IP address count as one host.
func Victim[C any](pending []C, remote func(C) net.Addr) int {
	counts, most := map[netip.Addr]int{}, 0
	for _, c := range pending {
		host := hostOf(remote(c))
		counts[host]++
		most = max(most, counts[host])
	}
	return slices.IndexFunc(pending, func(c C) bool { return counts[hostOf(remote(c))] == most })
}

func hostOf(a net.Addr) netip.Addr {
	if tcp, ok := a.(*net.TCPAddr); ok {
		return tcp.AddrPort().Addr().Unmap()
	}
	return netip.Addr{}
}
