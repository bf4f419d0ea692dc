package system

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/target/nbd/client"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/harness/releasetest"
	"github.com/weirstor/weir/tests/testenv"
)

// TestUpgradePair upgrades a pair of the newest release in the order of the manual. Each build
// mirrors a write to the other one.
//
//weir:full-only
func TestUpgradePair(t *testing.T) {
	old := releasetest.Binary(t)
	r := newPairRig(t, "--volume", "v:4M")
	if r == nil {
		return
	}

	r.erase()
	for _, spec := range []harness.Spec{r.provider.Spec, r.a.spec, r.b.spec} {
		replaceProgram(spec, weirBinary, old)
	}

	r.provider = start(t, r.ctx, r.provider.Spec)
	r.must(os.MkdirAll(r.a.spec.Data, 0o700))
	run(t, r.ctx, "cp", "-a", filepath.Join(r.dir, "certs", "gw"), filepath.Join(r.a.spec.Data, "certs"))
	r.a.start()
	r.a.await(api.PairPrimary, api.PairSingle)
	token := r.initPair()
	run(t, r.ctx, r.net.On("b", old, "pair", "join", token, "--data", r.b.spec.Data)...)
	r.b.start()
	r.writeBlock(0)
	r.onPrimary("wait", "--all")
	r.must(r.provider.Stop())
	r.writeBlock(1) // Only the two gateways have this write.
	r.b.kill()
	r.a.kill()
	releasetest.Store(t, "pair", r.dir, "a/data", "b/data", "p1/data", "certs")

	replaceProgram(r.provider.Spec, old, weirBinary)
	r.provider = start(t, r.ctx, r.provider.Spec)
	r.a.start()
	r.b.start()

	first, second := r.paired()
	for i, m := range []*pairMember{second, first} {
		m.stop()
		replaceProgram(m.spec, old, weirBinary)
		m.start()
		r.writeBlock(2 + 2*i)
		r.onPrimary("pair", "switch")
		r.writeBlock(3 + 2*i)
		r.checkBlocks(4 + 2*i)
	}

	r.checkEqual()
}

// TestReleasedPair opens the directories that TestUpgradePair has stored. Both gateways were killed
// with a write still unsent.
//
//weir:extra
func TestReleasedPair(t *testing.T) {
	for _, release := range releasetest.Since("0.3.0") {
		t.Run(release.Version, func(t *testing.T) {
			r := newPairRig(t, "--volume", "v:4M")
			if r == nil {
				return
			}

			r.erase()
			r.configure("") // the volume must stay open without the setting volume_hosts
			releasetest.Unpack(t, release.Version, "pair", r.dir)
			releasetest.Renew(t, r.dir, "certs/ca", "certs/p1", "a/data/certs", "b/data/certs")
			r.provider = start(t, r.ctx, r.provider.Spec)
			r.a.start()
			r.b.start()
			r.checkBlocks(2)
			r.writeBlock(2)
			r.onPrimary("pair", "switch")
			r.checkBlocks(3)
		})
	}
}

// replaceProgram changes the program that a spec of a pairRig runs at its next start.
func replaceProgram(spec harness.Spec, from, to string) {
	spec.Args[slices.Index(spec.Args, from)] = to
}

// erase stops the daemons of a new rig, and deletes their data.
func (r *pairRig) erase() {
	r.a.stop()
	r.must(errors.Join(r.provider.Stop(), os.RemoveAll(r.provider.Data), os.RemoveAll(r.a.spec.Data)))
}

// attachPaired connects to volume v once the pair is in sync.
func (r *pairRig) attachPaired() (c *client.Client) {
	r.paired()
	testenv.Eventually(r.t, "the service address answers", func() (err error) {
		c, err = client.Dial(pairNBD, "v")
		return err
	})
	return c
}

func (r *pairRig) writeBlock(i int) {
	c := r.attachPaired()
	r.must(errors.Join(c.WriteAt(pattern(uint64(i), 4096), int64(i)*4096, true), c.Close()))
}

// checkBlocks checks that the primary and the provider have the first n blocks of writeBlock.
func (r *pairRig) checkBlocks(n int) {
	r.t.Helper()
	c, got := r.attachPaired(), make([]byte, 4096)
	for i := range n {
		r.must(c.ReadAt(got, int64(i)*4096))
		if !bytes.Equal(got, pattern(uint64(i), 4096)) {
			r.t.Errorf("block %d of %d differs", i, n)
		}
	}
	r.must(c.Close())
	r.onPrimary("wait", "--all")
	r.onPrimary("verify")
}
