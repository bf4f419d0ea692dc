package targetname

import (
	"net"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
)

// ForHosts replaces the wildcards in the frontends' addresses by host, or by an IP address of this
// computer if host is empty. The bare host name may not resolve, least of all after a disaster.
func ForHosts(at api.Addresses, host string) api.Addresses {
	for _, listener := range []*string{&at.NBD, &at.ISCSI} {
		_, port, err := net.SplitHostPort(*listener)
		if err != nil || !config.Wildcard(*listener) {
			continue
		}
		if host == "" {
			host = OwnAddress()
		}
		if host != "" {
			*listener = net.JoinHostPort(host, port)
		}
	}

	return at
}

// OwnAddress returns the address of the default route, or else any address that others can reach,
// or "".
func OwnAddress() string {
	if own := config.OwnAddress(); own != "" {
		return own
	}
	all, _ := net.InterfaceAddrs()
	for _, address := range all {
		if n, ok := address.(*net.IPNet); ok && n.IP.IsGlobalUnicast() {
			return n.IP.String()
		}
	}
	return ""
}
