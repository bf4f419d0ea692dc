package index

import (
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/packs/storepack"
)

// Contents is what a recovery needs to know about an index.
type Contents struct {
	Points     []*Point
	Objects    map[uint32]storepack.Nonce // the objects with live blocks; the nonce is zero if it is unknown
	LastObject uint32                     // the highest number of any object in the index, without storepack.Shared
	LeafKeys   leaf.Keys                  // also those of points that are gone
}

// Contents reads the whole index, so it fails if any part is damaged.
func (d *DB) Contents() (*Contents, error) {
	c := &Contents{Objects: map[uint32]storepack.Nonce{}}
	err := d.scan(nil, func(k, v []byte) error {
		if k[0] != keyPoint {
			return nil
		}
		p, err := DecodePoint(v)
		if err == nil && !p.Forgetting {
			c.Points = append(c.Points, p)
		}
		return err
	})
	if err != nil {
		return nil, err
	}

	if c.LeafKeys, err = d.LeafKeys(); err != nil {
		return nil, err
	}

	nonces, err := d.Objects.Indexed()
	for no := range nonces {
		c.LastObject = max(c.LastObject, no&^storepack.Shared)
	}

	for no, u := range d.Packs.All() {
		if !storepack.IsShared(no) {
			continue
		}
		c.LastObject = max(c.LastObject, no&^storepack.Shared)
		if u.Live > 0 {
			c.Objects[no] = nonces[no]
		}
	}

	return c, err
}
