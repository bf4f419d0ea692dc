package cluster

import "github.com/weirstor/weir/raftstore/meta"

// MarkIfKeyed marks the data directory as keyed once the cluster has a leaf key.
func (c *Client) MarkIfKeyed() {
	if seen, _, _ := c.Latest(); seen.GetLevel() < meta.LevelKeyed {
		return
	}
	if err := c.proc.MarkKeyed(); err != nil { // the next poll tries again
		c.proc.Log.Debug("cannot record that earlier releases are unable to open the data", "err", err)
	}
}
