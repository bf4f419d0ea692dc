package system

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/weirstor/weir/target/nbd/client"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

const fullNodeBytes = 320 << 20 // size of the file system with the node's data

// hog is a file that takes all free space of a file system.
type hog struct {
	t    *testing.T
	path string
	f    *os.File
}

func newHog(t *testing.T, dir string) *hog {
	t.Helper()
	h := &hog{t: t, path: filepath.Join(dir, "hog")}
	var err error
	if h.f, err = os.Create(h.path); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = h.f.Close() })
	return h
}

// fill takes the space down to the last byte.
func (h *hog) fill() {
	h.t.Helper()
	for n := 1 << 20; n > 0; {
		_, err := h.f.Write(make([]byte, n))
		switch {
		case errors.Is(err, syscall.ENOSPC):
			n /= 2
		case err != nil:
			h.t.Fatal(err)
		}
	}
}

// free releases the space.
func (h *hog) free() {
	h.t.Helper()
	if err := h.f.Truncate(0); err != nil {
		h.t.Fatal(err)
	}
	if _, err := h.f.Seek(0, io.SeekStart); err != nil {
		h.t.Fatal(err)
	}
}

// readExport returns the content of an export.
func readExport(t *testing.T, d *harness.Daemon, name string) []byte {
	t.Helper()
	c, err := client.Dial(d.Addresses.NBD, printedExport(d, name))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = c.Close() }()

	b := make([]byte, c.Size)
	for off := 0; off < len(b); off += 1 << 20 {
		if err := c.ReadAt(b[off:min(off+1<<20, len(b))], int64(off)); err != nil {
			t.Fatalf("%s at %d: %v", name, off, err)
		}
	}

	return b
}

// Another program repeatedly fills a node's disk, so that the node's reserve is used up too. Hosts
// notice nothing, the gateway learns why it lags, and the node still responds and lists its points.
// It resumes when there is space, also after a kill -9 on the full disk.
//
//weir:full-only
func TestFullDiskOfProvider(t *testing.T) {
	testenv.NeedRoot(t, "mount file systems")
	ctx := testContext(t, 8*time.Minute)
	dir := t.TempDir()
	data := filepath.Join(dir, "p1")
	if err := os.Mkdir(data, 0o700); err != nil {
		t.Fatal(err)
	}

	run(t, ctx, "mount", "-t", "tmpfs", "-o", fmt.Sprintf("size=%d", fullNodeBytes), "weir-test", data)
	t.Cleanup(func() {
		if _, err := harness.Run(context.Background(), "umount", "-l", data); err != nil {
			t.Error(err)
		}
	})

	c := startClusterOn(t, ctx, dir, []string{"p1"}, nil)
	pid := c.nodes["p1"].PID()
	h := newHog(t, data)
	c.underLoad(t, ctx, func() {
		point := crashVolumes[0] + "@before"
		weir(t, ctx, c.gateway, "snapshot", "create", point)

		before := string(readExport(t, c.gateway, point))
		for round := range 2 {
			c.fillNode(t, ctx, h)
			if string(readExport(t, c.gateway, point)) != before {
				t.Error("a point reads otherwise on a full disk")
			}

			if round == 1 {
				if err := c.nodes["p1"].Kill(); err != nil {
					t.Fatal(err)
				}
			} else if !c.nodes["p1"].Alive() || c.nodes["p1"].PID() != pid {
				t.Fatalf("the node has ended\n%s", c.nodes["p1"].LogTail())
			}

			stuckAt := c.group(t, ctx).Committed.End
			h.free()
			if round == 1 {
				var err error
				if c.nodes["p1"], err = c.nodes["p1"].Restart(ctx); err != nil {
					t.Fatal(err)
				}
				t.Cleanup(func() { checkEnd(t, c.nodes["p1"]) })
			}

			testenv.Eventually(t, "with space again points are committed", func() error {
				if g := c.group(t, ctx); g.Committed.End <= stuckAt || g.Error != "" {
					return fmt.Errorf("at point %d, %.1f s behind: %s", g.Committed.End, g.LagSeconds, g.Error)
				}
				return nil
			})
		}

		if string(readExport(t, c.gateway, point)) != before {
			t.Error("a point reads otherwise afterwards")
		}
	})
}

// fillNode keeps the disk full until the gateway reports that the node is full, and for a few more
// points after that.
func (c *cluster) fillNode(t *testing.T, ctx context.Context, h *hog) {
	t.Helper()
	told := 0
	testenv.Eventually(t, "the gateway is told that the node is full", func() error {
		h.fill()
		g := c.group(t, ctx)
		if !strings.Contains(g.Error, "no space left on the provider") {
			return fmt.Errorf("%.1f s behind, error %q", g.LagSeconds, g.Error)
		}
		if told++; told < 40 {
			time.Sleep(50 * time.Millisecond) // The node keeps working on the full disk meanwhile.
			return fmt.Errorf("told %d times", told)
		}
		return nil
	})
}
