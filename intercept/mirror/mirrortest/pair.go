package mirrortest

import (
	"testing"

	"github.com/weirstor/weir/intercept/mirror"
	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/intercept/vfs/vfstest"
	"github.com/weirstor/weir/tests/testenv"
)

// Pair is the file system of a primary that is paired with a simulated disk. The primary dies when
// its link breaks: from then on, each of its operations fails with vfstest.ErrPowerLost, including
// the syncs that were waiting.
type Pair struct {
	*mirror.FS
	link      *mirror.Link
	secondary *Secondary
	disk      *vfstest.Mem
	dead      chan struct{}
}

// NewPair pairs the directory root of primary with a new disk, on which it has the same path. The
// caller must call TakeOver.
func NewPair(tb testing.TB, primary *vfstest.Mem, root string, seed uint64) *Pair {
	tb.Helper()
	p := &Pair{
		FS:   mirror.New(primary, root, mirror.Options{Timeout: testenv.WaitLimit, HangTimeout: testenv.WaitLimit}),
		disk: vfstest.NewMem(seed),
		dead: make(chan struct{}),
	}

	if err := p.Enable(false); err != nil {
		tb.Fatal(err)
	}

	p.link, p.secondary = Attach(tb, p.FS, p.disk, root, mirror.ServeOptions{})
	if err := p.link.Resync(tb.Context(), mirror.ResyncOptions{}); err != nil {
		tb.Fatal(err)
	}

	go func() {
		<-p.link.Done()
		primary.PowerOff()
		close(p.dead)
		p.ContinueAlone()
	}()

	return p
}

// Kill makes the primary die soon. A hook of its disk may call Kill.
func (p *Pair) Kill() { p.link.Close() }

// Dead returns a channel that is closed when the primary has died.
func (p *Pair) Dead() <-chan struct{} { return p.dead }

// TakeOver kills the primary and returns the secondary's disk. If powerLost is true, the secondary
// has lost power too.
func (p *Pair) TakeOver(powerLost bool) *vfstest.Mem {
	_ = p.secondary.Stop() // the reason is the broken link
	<-p.dead
	if powerLost {
		return p.disk.AfterPowerLoss()
	}
	return p.disk.AfterKill()
}

// unlessDead returns the result of a sync. A primary that has died acknowledges nothing.
func (p *Pair) unlessDead(err error) error {
	select {
	case <-p.dead:
		return vfstest.ErrPowerLost
	default:
		return err
	}
}

// SyncDir implements vfs.FS.
func (p *Pair) SyncDir(dir string) error { return p.unlessDead(p.FS.SyncDir(dir)) }

// Create implements vfs.FS.
func (p *Pair) Create(name string) (vfs.File, error) { return p.wrap(p.FS.Create(name)) }

// Open implements vfs.FS.
func (p *Pair) Open(name string) (vfs.File, error) { return p.wrap(p.FS.Open(name)) }

func (p *Pair) wrap(f vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	return pairFile{f, p}, nil
}

type pairFile struct {
	vfs.File
	pair *Pair
}

func (f pairFile) Datasync() error { return f.pair.unlessDead(f.File.Datasync()) }

func (f pairFile) Writeback() error { return vfs.Writeback(f.File) }
