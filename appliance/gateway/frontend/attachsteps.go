package frontend

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/access"
	"github.com/weirstor/weir/appliance/gateway/targetname"
	"github.com/weirstor/weir/appliance/machine/hostconfig"
	"github.com/weirstor/weir/raftstore/clone"
)

var dnsName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,252}$`)

// AttachSteps implements admin.Access.
func (s *Servers) AttachSteps(ctx context.Context, in api.AttachRequest, reachedAt string) (api.AttachSteps, error) {
	if in.Address != "" && net.ParseIP(in.Address) == nil && !dnsName.MatchString(in.Address) {
		return api.AttachSteps{}, api.At("address", fmt.Errorf("%w: %q is not a host name or an IP address", api.ErrInvalid, in.Address))
	}

	if strings.Contains(in.Volume, "@") {
		return s.cloneSteps(in, reachedAt)
	}

	g, v, err := s.groups.Volume(in.Volume)
	if err != nil {
		return api.AttachSteps{}, err
	}

	rules, err := s.Access(ctx, in.Volume)
	if err != nil {
		return api.AttachSteps{}, err
	}

	at := s.addressesForHosts(in.Address, rules, reachedAt)
	volume := api.Volume{BlockSize: v.BlockSize(), Attach: g.URIs(at, v)}
	if v.Image() == "" && v.DataFrom(0, v.Size()) == v.Size() {
		return hostconfig.AttachEmptyVolume(v.Name(), volume, rules), nil
	}
	return hostconfig.AttachVolume(v.Name(), volume, rules), nil
}

// cloneSteps returns the steps for the export VOLUME@CLONE, at a gateway or a node.
func (s *Servers) cloneSteps(in api.AttachRequest, reachedAt string) (api.AttachSteps, error) {
	export := in.Volume
	devices := s.clones.CloneDevices()
	i := slices.IndexFunc(devices, func(d *clone.Device) bool { return d.Name() == export })
	if i < 0 {
		return api.AttachSteps{}, fmt.Errorf("%w: clone %q", api.ErrNotFound, export)
	}

	// The name may stand for another volume by now, or for several deleted ones.
	spec := devices[i].Spec()
	key := spec.ID.UUID
	if !s.proc.HasGateway() {
		key = accessKey(devices[i])
	}
	rules := s.describeRules(spec.Name, s.admission.table.Rules(key))

	at := s.addressesForHosts(in.Address, rules, reachedAt)
	volume := api.Volume{BlockSize: spec.BlockSize, Attach: targetname.Attach(at, spec.Name, spec.ID.UUID)}
	suffix := targetname.PointInTarget(strings.TrimPrefix(export, spec.Name+"@"))
	if s.clones.ReadOnly(export) {
		return hostconfig.AttachPoint(export, suffix, volume, rules), nil
	}
	return hostconfig.AttachWritableClone(export, suffix, volume, rules), nil
}

// addressesForHosts returns the addresses of the listeners as hosts reach them. requested is the
// user's choice, or "".
func (s *Servers) addressesForHosts(requested string, rules api.Access, reachedAt string) api.Addresses {
	listening := s.proc.Addresses()
	host := requested
	if host == "" {
		own, _ := net.InterfaceAddrs() // without them, the caller's address is used
		host = addressFor(rules.Hosts, own, reachedAt)
	}

	at := targetname.ForHosts(listening, host)
	if requested == "" && at.NBDScheme() == "nbds" { // the certificate has the host name
		at.NBD = listening.NBD
	}
	return at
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
