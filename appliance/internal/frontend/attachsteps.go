package frontend

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"regexp"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/access"
	"github.com/weirstor/weir/appliance/internal/targetname"
	"github.com/weirstor/weir/appliance/machine/hostconfig"
)

var dnsName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,252}$`)

// AttachSteps implements admin.Access.
func (s *Servers) AttachSteps(ctx context.Context, in api.AttachRequest, reachedAt string) (api.AttachSteps, error) {
	if in.Address != "" && net.ParseIP(in.Address) == nil && !dnsName.MatchString(in.Address) {
		return api.AttachSteps{}, api.At("address", fmt.Errorf("%w: %q is not a host name or an IP address", api.ErrInvalid, in.Address))
	}

	_, v, err := s.groups.Volume(in.Volume)
	if err != nil {
		return api.AttachSteps{}, err
	}

	rules, err := s.Access(ctx, in.Volume)
	if err != nil {
		return api.AttachSteps{}, err
	}

	listening := s.proc.Addresses()
	host := in.Address
	if host == "" {
		own, _ := net.InterfaceAddrs() // without them, the caller's address is used
		host = addressFor(rules.Hosts, own, reachedAt)
	}

	at := targetname.ForHosts(listening, host)
	if in.Address == "" && at.NBDScheme() == "nbds" { // the certificate has the host name
		at.NBD = listening.NBD
	}

	volume := api.Volume{BlockSize: v.BlockSize(), Attach: targetname.Attach(at, v.Name(), v.ID().UUID)}
	if v.Image() == "" && v.DataFrom(0, v.Size()) == v.Size() {
		return hostconfig.AttachEmptyVolume(v.Name(), volume, rules), nil
	}
	return hostconfig.AttachVolume(v.Name(), volume, rules), nil
}

// addressFor returns the address at which the allowed hosts most likely reach this computer: its
// own one in their network, or else reachedAt. It returns "" if reachedAt is a loopback address,
// because the hosts are usually other computers.
func addressFor(allowed []api.AccessEntry, own []net.Addr, reachedAt string) string {
	for _, entry := range allowed {
		hosts, err := access.Prefix(entry.Name)
		if err != nil || hosts.Bits() == 0 {
			continue
		}
		for _, address := range own {
			network, err := netip.ParsePrefix(address.String())
			if err == nil && network.Overlaps(hosts) {
				return network.Addr().String()
			}
		}
	}

	if reachedAt == "localhost" || net.ParseIP(reachedAt).IsLoopback() {
		return ""
	}
	return reachedAt
}
