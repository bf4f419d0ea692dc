package intercept

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/vfs/vfstest"
	"github.com/weirstor/weir/tests/testenv"
)

var modelKeys = []leaf.Key{{}, leaf.NewKey(), leaf.NewKey()}

func (m *model) drawScheme() leaf.Scheme {
	boundary := rapid.SampledFrom([]int64{1, 2, leaf.AllBlocks}).Draw(m.t, "boundary")
	return rapid.SampledFrom(modelKeys).Draw(m.t, "key").Below(boundary)
}

// drawSchemes returns the schemes for the commit of e. Some of them change in any direction, as they
// can in an overwrite.
func (m *model) drawSchemes(e *Epoch) map[ident.VolumeID]leaf.Scheme {
	schemes := map[ident.VolumeID]leaf.Scheme{}
	for _, v := range e.Volumes() {
		if schemes[v.ID] = v.Scheme; rapid.Bool().Draw(m.t, "converts") {
			schemes[v.ID] = m.drawScheme()
		}
	}
	return schemes
}

func (m *model) setKey() { m.check(m.group.SetLeafKey(rapid.SampledFrom(modelKeys).Draw(m.t, "key"))) }

func (m *model) rehash() {
	v := m.volume()
	if err := v.Rehash(m.t.Context()); !errors.Is(err, ErrBusy) {
		if m.check(err); !v.base.hashing().Stale.Empty() {
			m.t.Fatal("stale leaves remain")
		}
	}
}

// checkLeaves compares a volume's leaves with the expected content, in its own scheme and in another.
func (m *model) checkLeaves() {
	v := m.volume()
	for _, scheme := range []leaf.Scheme{v.Scheme(), m.drawScheme()} {
		want := scheme.Append(nil, 0, m.now()[v.Name()])
		got := make([]leaf.Leaf, len(want))
		if m.check(v.Leaves(scheme, got, 0)); !slices.Equal(got, want) {
			m.t.Fatalf("leaves with %s are %x, want %x", scheme, got, want)
		}
	}
}

// The power fails at each operation of a conversion. The volume stays readable, and ends with a table
// that has only keyed leaves.
func TestConversionSurvivesPowerLoss(t *testing.T) {
	key, content := leaf.NewKey(), bytes.Repeat([]byte("weir"), 3*leaf.BlockSize/4)
	commit := func(g *Group, v *Volume, scheme leaf.Scheme) error {
		if err := g.SealEmpty(t.Context()); err != nil {
			return err
		}
		e, err := g.Next(t.Context())
		if err != nil {
			return err
		}
		defer e.Release()

		var state leaf.State
		for block, l := range scheme.Append(nil, 0, content) {
			state = state.Replace(v.id, uint64(block), 0, l)
		}

		p := ident.Point{Group: g.ID(), Timeline: g.Timeline(), End: e.End()}
		return g.Committed(e, p, map[ident.VolumeID]leaf.State{v.id: state}, map[ident.VolumeID]leaf.Scheme{v.id: scheme})
	}
	convert := func(g *Group) error {
		v := g.Volumes()[0]
		if err := errors.Join(g.SetLeafKey(key), commit(g, v, key.Scheme())); err != nil {
			return err
		}
		return v.Rehash(t.Context())
	}

	for failAt, finished := 1, false; !finished; failAt++ {
		fs := vfstest.NewMem(uint64(failAt))
		g, err := Create(scenarioDir, (&scenario{}).options(fs))
		noError(t, err)
		v, err := g.CreateVolume(VolumeSpec{Name: "v", Size: int64(len(content))})
		noError(t, err)
		noError(t, errors.Join(v.WriteAt(content, 0, false), commit(g, v, leaf.Scheme{})))
		testenv.Eventually(t, "the write is destaged", func() error { return g.catalog.awaitImage(v.base) })

		last := fs.Ops() + failAt
		fs.SetHook(func(op vfstest.Op) error {
			if op.Number >= last {
				return vfstest.ErrPowerLost
			}
			return nil
		})
		finished = convert(g) == nil
		fs.PowerOff()
		_ = g.Close() // it fails without power

		g, err = Open(scenarioDir, (&scenario{}).options(fs.AfterPowerLoss()))
		noError(t, err)
		v, got := g.Volumes()[0], make([]byte, len(content))
		noError(t, errors.Join(v.ReadAt(got, 0), v.CheckState(t.Context()), convert(g), v.CheckState(t.Context())))

		entries, err := v.base.entriesAt(0, 3, nil)
		keyed := !slices.ContainsFunc(entries, func(e leaf.Entry) bool { return !e.Matches(key.Of(content[:leaf.BlockSize])) })
		if noError(t, errors.Join(err, g.Close())); !bytes.Equal(got, content) || !keyed {
			t.Fatalf("after a power loss at operation %d, the content or the table is wrong", failAt)
		}
	}
}

// The first round of a VM begins before its group has the key.
func TestFirstRoundWithoutCopyHasNoStaleLeaves(t *testing.T) {
	g, err := Create(scenarioDir, (&scenario{}).options(vfstest.NewMem(1)))
	noError(t, err)
	defer g.Close()

	noError(t, g.SetLocalCopy(HashesOnly))
	v, err := g.CreateVolume(VolumeSpec{Name: "v", Size: leaf.BlockSize})
	noError(t, err)
	noError(t, v.WriteAt(fill(1, leaf.BlockSize), 0, false))
	noError(t, g.SetLeafKey(leaf.NewKey()))

	if !v.Scheme().Keyed() || v.LeavesLost() {
		t.Errorf("the volume has leaves with %s, and needs the provider's: %v", v.Scheme(), v.LeavesLost())
	}
}
