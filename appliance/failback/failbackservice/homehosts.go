package failbackservice

import (
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/group"
)

// splitHosts returns the hosts that may have cached the outdated content of a group. Only an
// operator knows whether the disconnected ones have removed their attachments.
func splitHosts(g *group.Group) (connected, disconnected []api.AttachedHost) {
	for _, h := range g.Hosts() {
		if h.Session != "" {
			connected = append(connected, h)
		} else {
			disconnected = append(disconnected, h)
		}
	}
	return connected, disconnected
}

// describeDisconnected returns the effect of a confirmation on the hosts, or "" if there are none.
// It names each of them, because a confirmation covers only the hosts that it has listed.
func describeDisconnected(hosts []api.AttachedHost) string {
	if len(hosts) == 0 {
		return ""
	}

	var names []string
	for _, h := range hosts {
		names = append(names, h.String()+" at volume "+h.Volume)
	}
	return "You confirm that these hosts are off, have been restarted, or have removed their old attachments: " +
		strings.Join(names, "; ") + ". Otherwise their cached data would damage the new content."
}

// forgetHosts removes the confirmed hosts from the record of a group's volumes.
func (c Components) forgetHosts(name string, hosts []api.AttachedHost) error {
	if len(hosts) == 0 {
		return nil
	}

	g, err := c.Groups.Find(name)
	if err != nil {
		return err
	}
	return g.Shared.Access.ForgetListed(g.VolumeIDs(), hosts)
}
