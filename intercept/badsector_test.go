package intercept

import (
	"errors"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/intercept/vfs/vfstest"
	"github.com/weirstor/weir/target"
)

// badAt is the offset of the unreadable block in a base.
const badAt = 2 * leaf.BlockSize

// badDisk fails reads of that block until it is overwritten or the given number of reads have
// failed.
type badDisk struct {
	*vfstest.Mem
	mu           sync.Mutex
	passes, left int // reads that succeed first, and reads that then fail
}

func (d *badDisk) fail(passes, reads int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.passes, d.left = passes, reads
}

func (d *badDisk) Create(name string) (vfs.File, error) {
	f, err := d.Mem.Create(name)
	if err != nil || !strings.Contains(name, basePrefix) || !strings.HasSuffix(name, rawSuffix) {
		return f, err
	}
	return badFile{f, d}, nil
}

type badFile struct {
	vfs.File
	of *badDisk
}

func (f badFile) ReadAt(p []byte, off int64) (int, error) {
	f.of.mu.Lock()
	defer f.of.mu.Unlock()
	if off <= badAt && badAt < off+int64(len(p)) {
		if f.of.passes--; f.of.passes < 0 && f.of.left > 0 {
			f.of.left--
			return 0, syscall.EIO
		}
	}
	return f.File.ReadAt(p, off)
}

func (f badFile) WriteAt(p []byte, off int64) (int, error) {
	n, err := f.File.WriteAt(p, off)
	if off <= badAt && badAt < off+int64(n) {
		f.of.fail(0, 0)
	}
	return n, err
}

// One bad sector does not stop destaging, which would fill the log. A transient read error loses no
// data.
func TestBadSector(t *testing.T) {
	const forever = 1 << 30
	for _, c := range []struct {
		name          string
		committed     bool // the old content is committed, so it goes to a shadow
		named         bool // the old content is a point that only the gateway has
		writeFails    bool // the first write to the base fails
		passes, fails int
		written       int // bytes written to the block
		lost          bool
	}{
		{name: "overwritten", fails: forever, written: leaf.BlockSize},
		{name: "overwritten beside a shadow", committed: true, fails: forever, written: leaf.BlockSize},
		{name: "partly overwritten", fails: forever, written: 512, lost: true},
		{name: "partly overwritten, at the second try", writeFails: true, fails: forever, written: 512, lost: true},
		{name: "the read for a named point stumbles", named: true, fails: 1, written: leaf.BlockSize},
		{name: "the first read stumbles", fails: 1, written: 512},
		{name: "the second read stumbles", passes: 1, fails: 1, written: 512},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				disk := &badDisk{Mem: vfstest.NewMem(1)}
				g, err := Create(scenarioDir, Options{FS: disk, LogBudget: 8 * mib, foreground: true})
				if err != nil {
					t.Fatal(err)
				}
				defer closeGroup(t, g)

				v, want := mustCreateVolume(t, g, "v", 64<<10), fill(1, 64<<10)
				destaged := func(end ident.Seq) {
					t.Helper()
					if time.Sleep(time.Minute); ident.Seq(g.ledger.baseEnd.Load()) < end {
						t.Fatal("destaging stands still")
					}
				}

				mustWrite(t, v, 0, want)
				name := ""
				if c.named {
					name = "kept"
				}

				end := seal(t, g, name)
				if c.committed {
					commitOne(t, g)
				}

				g.SetReplication(false)
				destaged(end)

				disk.fail(0, forever)
				var medium *target.MediumError
				if err := v.ReadAt(make([]byte, 512), badAt); !errors.As(err, &medium) || medium.Off != badAt {
					t.Errorf("a host's read: %v", err)
				}

				disk.fail(c.passes, c.fails)
				failing := c.writeFails
				disk.SetHook(func(op vfstest.Op) error {
					if failing && op.Name == "write" && kindOf(op) == rawSuffix {
						failing = false
						return syscall.EIO
					}
					return nil
				})

				mustWrite(t, v, badAt, fill(2, c.written))
				copy(want[badAt:], fill(2, c.written))
				destaged(seal(t, g, ""))

				if c.lost {
					if err := v.ReadAt(make([]byte, 512), badAt+512); !errors.As(err, &medium) {
						t.Errorf("what was lost reads as %v", err)
					}
					mustWrite(t, v, badAt, want[badAt:][:leaf.BlockSize])
				}

				expect(t, "volume", v, 0, want)

				if c.named {
					g.SetReplication(true)
					e, err := g.Next(t.Context())
					if err != nil {
						t.Fatal(err)
					}
					defer g.Requeue(e)
					expect(t, "named point", e.Volumes()[0].New, 0, fill(1, len(want)))
				}
			})
		})
	}
}
