package intercept

import (
	"path/filepath"
	"sync/atomic"
	"testing"

	pairfs "github.com/weirstor/weir/intercept/mirror"
	"github.com/weirstor/weir/intercept/mirror/mirrortest"
	"github.com/weirstor/weir/intercept/vfs/vfstest"
	"github.com/weirstor/weir/tests/testenv"
)

// shortPair is a shortGroup on the primary of a pair.
type shortPair struct {
	*shortGroup
	fs                 *pairfs.FS
	primary, secondary *vfstest.Mem
	link               *pairfs.Link
	server             *mirrortest.Secondary
	repairs            atomic.Int64
}

// newShortPair returns a pair in sync whose volume is filled and replicated.
func newShortPair(t *testing.T) *shortPair {
	seed := testenv.Seed(t)
	p := &shortPair{shortGroup: &shortGroup{t: t}, primary: vfstest.NewMem(seed), secondary: vfstest.NewMem(seed + 1)}
	p.fs = pairfs.New(p.primary, filepath.Dir(scenarioDir), pairfs.Options{
		Timeout:     testenv.WaitLimit,
		HangTimeout: testenv.WaitLimit,
		Repaired:    func(string) { p.repairs.Add(1) },
	})

	opt := scenarioOptions(p.primary)
	opt.FS = p.fs
	opt.SpaceWait = testenv.WaitLimit

	var err error
	p.Group, err = Create(scenarioDir, p.free.apply(opt))
	p.must(err)
	t.Cleanup(func() {
		p.disconnect()
		closeGroup(t, p.Group)
	})

	p.SetReplication(false)
	p.v = mustCreateVolume(t, p.Group, "v", shortSize)
	p.overwrite(1, shortSize, "")
	p.catchUp()

	p.must(p.fs.Enable(false))
	p.attach()
	p.resync()
	return p
}

func (p *shortPair) must(err error) {
	p.t.Helper()
	if err != nil {
		p.t.Fatal(err)
	}
}

func (p *shortPair) attach() {
	p.link, p.server = mirrortest.Attach(p.t, p.fs, p.secondary, filepath.Dir(scenarioDir), pairfs.ServeOptions{})
}

func (p *shortPair) scanOptions() pairfs.ScanOptions {
	return pairfs.ScanOptions{Check: func(rel string, off, n int64) error {
		p.CheckFile(filepath.Base(rel), off, n)
		return nil
	}}
}

func (p *shortPair) resync() {
	p.must(p.link.Resync(p.t.Context(), pairfs.ResyncOptions{ScanOptions: p.scanOptions()}))
}

func (p *shortPair) disconnect() {
	p.fs.ContinueAlone()
	_ = p.server.Stop() // the reason is the closed link
}

// loseContent makes the newest shadow's file a hole, on the primary's disk only.
func (p *shortPair) loseContent() {
	chain := *p.shadows.chain.Load()
	raw, _ := shadowNames(scenarioDir, chain[len(chain)-1].id, p.v.ID())
	f, err := p.primary.Open(raw)
	p.must(err)
	defer f.Close()
	p.must(f.Punch(0, shortSize))
}

// Neither a read nor a resync fetches the content that was given up while the secondary was away.
func TestGivenUpContentIsNoDamage(t *testing.T) {
	for name, c := range map[string]struct {
		snapshot string
		kept     int64
	}{
		"epoch in flight": {"", 0},
		"snapshot":        {"monday", shortUnit},
	} {
		t.Run(name, func(t *testing.T) {
			p := newShortPair(t)
			p.overwrite(2, shortUnit, c.snapshot)
			e := next(t, p.Group)
			p.overwrite(3, shortSize, "")
			p.expectSaved(shortUnit + shortSize)

			p.disconnect()
			p.free.Store(lastFree)
			testenv.Until(t, "the content is given up", func() bool { return p.savedBytes() == c.kept })

			p.attach()
			_, _ = applyEpoch(e, p.provider, true) // it fails unless the epoch is the snapshot
			p.resync()
			p.expectSaved(c.kept)
			if n := p.repairs.Load(); n > 0 {
				t.Errorf("%d repairs were reported", n)
			}

			if c.snapshot != "" {
				p.deliver(e)
			} else {
				p.Abandon(e)
				p.Requeue(e)
				e.Release()
			}
			p.catchUp()
		})
	}
}

// The content of a snapshot is never given up, so a resync fetches it if the primary has lost it.
func TestResyncRepairsTheContentOfASnapshot(t *testing.T) {
	p := newShortPair(t)
	p.overwrite(2, shortUnit, "monday")
	want := contentOf(t, p.v)
	p.overwrite(3, shortSize, "")

	p.disconnect()
	p.loseContent()
	p.attach()
	p.resync()
	p.disconnect()

	p.deliver(next(t, p.Group))
	same(t, "the snapshot", p.provider["v"], want)
}

// A pair in sync gives up content on both disks, so a hole on only one of them is damage.
func TestVerificationRepairsAHoleInAShadow(t *testing.T) {
	p := newShortPair(t)
	p.overwrite(2, shortUnit, "")
	p.loseContent()

	found, err := p.link.Verify(t.Context(), p.scanOptions())
	if err != nil || len(found.Differences) > 0 {
		t.Errorf("differences %v, %v", found.Differences, err)
	}
	p.expectSaved(shortUnit)
}
