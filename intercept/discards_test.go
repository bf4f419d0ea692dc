package intercept

import (
	"testing"

	"github.com/weirstor/weir/intercept/vfs/vfstest"
	"github.com/weirstor/weir/tests/testenv"
)

// The disk is full while a committed layer is still in the log. A discard must free the log, whether
// or not the provider accepts it, and the provider must end up with the volume's content.
func TestDiscardFreesAFullDisk(t *testing.T) {
	const size = 4 * mib
	for name, c := range map[string]struct {
		free      int64
		rewritten int // bytes that are written after the discard
		committed bool
	}{
		"the provider is full too":   {free: mib},
		"a write follows":            {free: DefaultLeaveBytes / 2, rewritten: 8192},
		"the provider has the write": {free: DefaultLeaveBytes / 2, rewritten: 8192, committed: true},
	} {
		t.Run(name, func(t *testing.T) {
			g := &shortGroup{t: t}
			g.free.Store(plentyFree)
			opt := g.free.apply(scenarioOptions(vfstest.NewMem(testenv.Seed(t))))
			opt.LogBudget = 256 * mib
			opt.SegmentBytes = 8 * mib
			opt.SpaceWait = testenv.WaitLimit

			var err error
			if g.Group, err = Create(scenarioDir, opt); err != nil {
				t.Fatal(err)
			}
			defer closeGroup(t, g.Group)
			if g.v, err = g.CreateVolume(VolumeSpec{Name: "v", Size: size, BlockSize: 512}); err != nil {
				t.Fatal(err)
			}

			mustWrite(t, g.v, 0, fill(1, size))
			written := seal(t, g.Group, "")
			g.free.Store(c.free)
			for g.Ledger().Committed.End < written {
				g.deliver(next(t, g.Group))
			}
			testenv.Until(t, "the base has no space", g.destager.space.isFull)

			if err := g.v.Trim(0, size, false); err != nil {
				t.Fatal(err)
			}
			want := make([]byte, size)
			if c.rewritten > 0 {
				mustWrite(t, g.v, 0, fill(2, c.rewritten))
				copy(want, fill(2, c.rewritten))
			}

			end := seal(t, g.Group, "")
			if c.committed {
				g.catchUp()
			}
			awaitDestaged(t, g.Group, end)

			expect(t, "the volume", g.v, 0, want)
			g.catchUp()
			if damaged, _ := g.v.Unreadable(1); len(damaged) > 0 {
				t.Errorf("the ranges %v count as damaged", damaged)
			}
		})
	}
}
