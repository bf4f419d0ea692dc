package monitor

import (
	"cmp"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/replicate/rpc"
)

// conversion describes the conversion to keyed leaves, or returns nil if no volume needs it. A
// gateway counts its own volumes, and a node those of the cluster.
func (s *Overview) conversion(seen *rpc.StatusReply) *api.Conversion {
	all := api.Conversion{Waits: seen.GetLeafKeyObstacle()}
	if s.proc.HasGateway() {
		for _, g := range s.groups.Serving() {
			c := g.Conversion()
			all.Volumes += c.Volumes
			all.Waits = cmp.Or(all.Waits, c.Waits)
		}
	} else {
		all.Volumes = unconvertedVolumes(seen)
	}

	if all.Volumes == 0 {
		return nil
	}
	return &all
}

// unconvertedVolumes leaves out the groups that no gateway writes to, because only a gateway converts.
func unconvertedVolumes(seen *rpc.StatusReply) (n int) {
	for _, g := range seen.GetGroups() {
		contact := g.GetContact()
		if contact.GetState() == api.GatewayMoved || contact.GetState() == api.GatewayRevoked || contact.GetPolicy().GetRetired() {
			continue
		}

		for _, v := range g.GetVolumes() {
			if scheme := v.GetScheme(); scheme == nil || scheme.GetBoundary() != 0 {
				n++
			}
		}
	}
	return n
}
