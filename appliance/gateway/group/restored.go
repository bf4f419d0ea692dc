package group

import (
	"sync"

	"github.com/weirstor/weir/intercept/ident"
)

// scrambleCounts counts the scrambled bytes of each volume, except for those of a restore. Old
// content that does not compress looks like encryption when it is written back.
type scrambleCounts struct {
	mu      sync.Mutex
	ignored int // calls of ExpectRestored that have not ended
	volumes map[ident.VolumeID]struct{ seen, counted uint64 }
}

// update takes the shipper's count for a volume, which may be outdated, and returns the count
// without restores.
func (c *scrambleCounts) update(id ident.VolumeID, total uint64) uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()

	v := c.volumes[id]
	if total <= v.seen {
		return v.counted
	}
	if c.ignored == 0 {
		v.counted += total - v.seen
	}
	if c.volumes == nil {
		c.volumes = map[ident.VolumeID]struct{ seen, counted uint64 }{}
	}

	v.seen = total
	c.volumes[id] = v
	return v.counted
}

// ExpectRestored says that the writes until the call of end return the volumes to the point with a
// number. They then reference that point's blocks, and do not count for the ransomware alert. The
// group must replicate.
func (g *Group) ExpectRestored(number uint64) (end func()) {
	change := func(by int) {
		for id, total := range g.Shipper.Status().Scrambled {
			g.scrambled.update(id, total)
		}
		g.scrambled.mu.Lock()
		defer g.scrambled.mu.Unlock()
		g.scrambled.ignored += by
	}

	change(1)
	g.Shipper.ExpectPoint(number)
	return func() {
		g.Shipper.ExpectPoint(0)
		change(-1)
	}
}
