package raftstore

import (
	"bytes"
	"context"
	"errors"
	"sync/atomic"
	"testing"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/keys/keystest"
	"github.com/weirstor/weir/replicate/blockref"
	"github.com/weirstor/weir/tests/testenv"
)

// memorySeed is one seed for the gateway gw.
type memorySeed struct {
	content []byte
	wrong   atomic.Bool // reads return zeroes
}

func (*memorySeed) Empty() bool { return false }

func (s *memorySeed) Find(_ context.Context, q blockref.SeedQuery) (seed uint64, hits []int) {
	for i, block := range q.Blocks {
		if q.Gateway == "gw" && q.Scheme.Of(int64(block), s.content[block*leaf.BlockSize:][:leaf.BlockSize]) == q.Leaves[i] {
			hits = append(hits, i)
		}
	}
	return 7, hits
}

func (s *memorySeed) Read(_ context.Context, gateway string, seed, first uint64, p []byte) error {
	if gateway != "gw" || seed != 7 {
		return errors.New("no such seed")
	}
	if clear(p); !s.wrong.Load() {
		copy(p, s.content[first*leaf.BlockSize:])
	}
	return nil
}

// The seed is at a follower of an encrypted cluster. Its first third is outdated, and its last
// third is read wrongly.
//
//weir:extra
func TestSeedAtAnotherNode(t *testing.T) {
	c, seed, key := newTestCluster(t), &memorySeed{content: noise(1, 3*lentBytes)}, keystest.File(t, "1")
	c.real = true

	for _, name := range []string{"n1", "n2"} {
		opt := c.options(name)
		if opt.Encryption.KeyFile = key; name == "n2" {
			opt.Seeds = seed
		}
		if err := c.openWith(name, opt).WaitReady(t.Context()); err != nil {
			t.Fatal(err)
		}
	}

	testenv.Until(t, "the leader lists both nodes", func() bool { return len(c.nodes["n1"].raft.Nodes()) == 2 })
	content, g := bytes.Clone(seed.content), c.borrowingGateway("gw", 3*lentBytes, nil)
	copy(content, noise(2, lentBytes))
	g.write(content[:lentBytes], 0)

	if n := g.write(content[lentBytes:2*lentBytes], lentBytes); n > lentBytes/100 {
		t.Errorf("%d bytes for content that the seed has", n)
	}

	seed.wrong.Store(true)
	g.write(content[2*lentBytes:], 2*lentBytes)
	g.shows(c, content)
}
