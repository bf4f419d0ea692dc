package raftstore

import (
	"testing"
	"time"

	"github.com/weirstor/weir/tests/testenv"
)

// Packs that are never committed are deleted on every node. Such a pack can be put again and then
// committed.
func TestStraysAreCollected(t *testing.T) {
	c := newTestCluster(t)
	c.orphanAge = time.Millisecond
	c.startNodes(3)
	g := c.gateway()
	g.mustOpen()

	p := randomPack(1000)
	if err := g.put(p); err != nil {
		t.Fatal(err)
	}

	testenv.Until(t, "the stray is gone everywhere", func() bool {
		for _, n := range c.nodes {
			if n.store.Packs.Has(p.ID) {
				return false
			}
		}
		return true
	})

	next := g.next("", p)
	testenv.Until(t, "the pack is put and committed before it is a stray again", func() bool {
		_, err := g.send(next, p)
		return err == nil
	})
}
