package replica

import (
	"bytes"
	"context"
	"errors"
	"os"
	"testing"
	"time"

	"github.com/weirstor/weir/tests/testenv"
)

// A node that restarts after each step of a scrub still finishes it, and reports the damage that an
// earlier process has found.
func TestScrubResumes(t *testing.T) {
	c := newStandbyCase(t)
	other := c.src.sibling()
	for range 3 {
		c.seal()
		c.addCopy(other, other.words(copyBytes), 0)
	}

	damage(t, c.fs, c.files("store", ".pack")[1], 1000)

	var at ScrubPosition
	for starts := 1; starts < 20; starts++ {
		ctx, stop := context.WithCancel(t.Context())
		r, err := c.ScrubLocal(ctx, ScheduledScrub{
			From: at,
			Progress: func(p ScrubPosition) {
				at = p
				stop()
			},
		})

		stop()
		if err == nil {
			if len(r.Damages) != 1 || starts < 4+3 || at.Disk != c.spec.ID {
				t.Errorf("after %d starts, at %+v: %+v", starts, at, r)
			}
			return
		}

		c.close()
		c.open()
		c.SetDisks([]DiskSpec{c.spec})
		c.wait(c.first, true)
	}

	t.Errorf("the scrub does not get beyond %+v", at)
}

// Points without changes write neither the disk nor its sidecar. After a restart, the disk continues
// although the point in its sidecar was deleted, and the newest point has other content.
func TestUnchangedPointWritesNothing(t *testing.T) {
	c := newStandbyCase(t)
	state := func() ([]byte, time.Time) {
		sidecar, err := os.ReadFile(c.spec.Place + ".weir")
		info, statErr := os.Stat(c.spec.Place)
		c.must(errors.Join(err, statErr))
		return sidecar, info.ModTime()
	}

	sidecar, modified := state()
	c.ingest(true)
	same := c.ingest(true)
	if now, at := state(); !bytes.Equal(now, sidecar) || !at.Equal(modified) || c.Disks()[0].Point != same.point {
		t.Fatalf("the disk was written, or is behind: %+v", c.Disks())
	}

	c.Reconcile(c.src.group, kept([]*sourcePoint{same}))
	testenv.Until(t, "the first point is deleted", func() bool { return second(c.Point(c.first.point)) != nil })
	c.close()

	c.openWithoutDisks()
	c.patch()
	newest := c.ingest(false)
	c.Reconcile(c.src.group, kept([]*sourcePoint{newest}))
	c.SetDisks([]DiskSpec{c.spec})
	c.wait(newest, true)
	c.shows(c.spec, newest)
}
