package cluster

import (
	"fmt"
	"slices"

	"github.com/weirstor/weir/replicate/dial"
)

// reportNarrowPaths publishes one event for each address whose path drops large packets.
func (c *Client) reportNarrowPaths() {
	for _, address := range dial.NarrowPaths() {
		if slices.Contains(c.narrow, address) {
			continue
		}
		c.narrow = append(c.narrow, address)
		c.proc.Event("warning", "link.mtu", fmt.Sprintf("the network path to %s drops large packets without reporting its MTU. "+
			"Weir continues with packets of at most %d bytes. Check the MTU of the VPN or tunnel on that path", address, dial.SmallMTU))
	}
}
