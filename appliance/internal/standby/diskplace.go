package standby

import (
	"cmp"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
)

// CheckPlace refuses the volume itself, and a place inside the data folder. Places at other machines are theirs to judge.
func (s *DiskManager) CheckPlace(d config.Disk) error {
	frontends := strings.Split(cmp.Or(s.proc.Addresses().NBDListeners, s.proc.Config.NBD), ",") // disks of the configuration come before the frontends are open
	if d.Kind == "nbd" && slices.ContainsFunc(frontends, func(own string) bool { return ownExport(d, strings.TrimSpace(own)) }) {
		return api.Advise(fmt.Errorf("%w: %s is volume %s itself, and would be overwritten with what it had before", api.ErrInvalid, d.Place, d.Volume),
			"name an export of another server")
	}
	if s.proc.Role != api.RoleAll || d.Kind == "nbd" {
		return nil
	}
	if v := s.groups.VolumeAt(d); v != "" {
		return api.Advise(fmt.Errorf("%w: %s is volume %s itself", api.ErrInvalid, d.Place, v), "name another file")
	}
	return s.proc.CheckOutsideData(d)
}

// ownExport reports whether a disk is the volume that it is to follow, at the frontend that listens on own, HOST:PORT.
func ownExport(d config.Disk, own string) bool {
	u, err := url.Parse(d.Place)
	host, port, ownErr := net.SplitHostPort(own)
	if err != nil || ownErr != nil || strings.TrimPrefix(u.Path, "/") != d.Volume || cmp.Or(u.Port(), nbdPort) != port {
		return false
	}
	at, asked := net.ParseIP(host), net.ParseIP(u.Hostname())
	here := u.Hostname() == "localhost" || asked != nil && asked.IsLoopback()
	return u.Hostname() == host || at != nil && (here && at.IsLoopback() || at.IsUnspecified() && (here || ownAddress(asked)))
}

// ownAddress reports whether an interface of this machine has an address.
func ownAddress(ip net.IP) bool {
	all, _ := net.InterfaceAddrs() // without a list only loopback is known to be here
	return slices.ContainsFunc(all, func(a net.Addr) bool {
		n, ok := a.(*net.IPNet)
		return ok && n.IP.Equal(ip)
	})
}

// nbdPort is where NBD servers listen unless a URI says otherwise.
const nbdPort = "10809"
