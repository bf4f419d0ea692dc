package describe

import (
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/replicate/rpc"
)

// UsableDisk reports whether a failover can use a standby disk in the given state. It waits for a
// disk that is still being written.
func UsableDisk(state string) bool { return state != "failed" && state != api.DiskConflict }

// NamesMax is the number of volumes that a message names.
const NamesMax = 4

// Loss returns the writes that a recovery of g from its newest point would not contain.
func Loss(g api.Group) api.Loss {
	c := g.Gateway
	switch {
	case c == nil:
		return api.Loss{Known: true, Seconds: g.LagSeconds}
	case c.LagSeconds == nil || g.Elsewhere != nil: // the lag of a fenced group says nothing about the time of the fence
		return api.Loss{}
	case g.RoundSeconds > 0 && !g.GatewayMissed(): // the machine runs on without its gateway
		return api.Loss{Known: true, Seconds: *c.LagSeconds + c.UnheardSeconds}
	case c.Current():
		return api.Loss{Known: true, Seconds: *c.LagSeconds}
	}

	return api.Loss{Known: true, Seconds: *c.LagSeconds, AsOf: c.Heard}
}

// Lacked reports whether the gateway that holds a group does not have its volumes, although no
// operator has given the group up.
func Lacked(g *rpc.GroupStatus) bool {
	policy := g.GetContact().GetPolicy()
	return policy.GetRetired() && policy.GetStandby() != api.StandbyNone
}

// Exempt reports whether a group's gateway has declared that a volume needs no standby disk.
func Exempt(g *rpc.GroupStatus, v *rpc.VolumeState) bool {
	return slices.ContainsFunc(g.GetContact().GetPolicy().GetExempt(), func(id []byte) bool { return string(id) == string(v.GetVolume()) })
}
