package disk

import (
	"fmt"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/intercept/ident"
)

// watch notices, without reading a disk, that somebody else may have written to it. It belongs to a Disk, which uses it with its work
// locked; only look needs no such lock.
type watch struct {
	whole bool // nobody else can have written to the disk since all of it was known to have its point

	mu      sync.Mutex // locked to change what follows, and by look
	backing Backing    // nil while the disk is not open
	seen    stamp      // that the disk keeps while nobody else writes to it
}

// stamp is what a file system tells of a file that changes whenever somebody writes to it. The zero stamp is not known.
type stamp struct {
	File    uint64 // inode
	Size    int64  // bytes
	Changed int64  // when the content last changed, nanoseconds since 1970
}

// stamped is a Backing that tells its stamp. With fresh it gets a new one, which no write of the same moment has too.
type stamped interface{ stamp(fresh bool) stamp }

// openElsewhere is a Backing that can tell whether somebody else has it open.
type openElsewhere interface{ openElsewhere() bool }

func (b *file) stamp(fresh bool) stamp {
	if b.block { // a device has the times of its name, which others change
		return stamp{}
	}
	if fresh {
		now := unix.NsecToTimespec(time.Now().UnixNano()) // the clock of file systems stands still for milliseconds
		// Who may write to a file that is not his own may not do this; the stamp then tells what it can.
		_ = unix.UtimesNanoAt(unix.AT_FDCWD, fmt.Sprintf("/proc/self/fd/%d", b.f.Fd()), []unix.Timespec{now, now}, 0)
	}
	var st unix.Stat_t
	if err := unix.Fstat(int(b.f.Fd()), &st); err != nil {
		return stamp{}
	}
	return stamp{File: st.Ino, Size: st.Size, Changed: st.Mtim.Nano()}
}

// inSidecar puts the stamp where a clean disk has no point to go to; whole says that all of the disk is known to have its point.
func (s stamp) inSidecar(g ident.GroupID, whole bool) mark {
	if s == (stamp{}) {
		return mark{}
	}
	m := mark{Number: s.File, Size: s.Size, Point: ident.Point{Group: g, End: ident.Seq(s.Changed)}}
	if whole {
		m.Point.Digest[0] = 1
	}
	return m
}

// seen is the stamp that the disk had when it became what the sidecar says.
func (s *sidecar) seen() (st stamp, whole bool) {
	if s.Phase != phaseClean {
		return stamp{}, false
	}
	return stamp{File: s.To.Number, Size: s.To.Size, Changed: int64(s.To.Point.End)}, s.To.Point.Digest[0] == 1
}

// set has the watch go by a stamp that b had earlier. With the zero stamp it notices no writes, and with no backing nothing.
func (w *watch) set(b Backing, seen stamp, whole bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.backing, w.seen, w.whole = b, seen, whole
}

// look tells f whether the disk was written to, taken away or replaced. It gets no new stamp until f returns.
func (w *watch) look(f func(changed bool)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	m, ok := w.backing.(movable)
	f(ok && m.moved() || w.touched())
}

// fresh gives the disk a new stamp, which it keeps as long as nobody else writes to it.
func (w *watch) fresh() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.seen = stamp{}
	if b, ok := w.backing.(stamped); ok {
		w.seen = b.stamp(true)
	}
}

// touched reports whether somebody has written to the disk since it got its stamp.
func (w *watch) touched() bool {
	b, ok := w.backing.(stamped)
	return ok && w.seen != (stamp{}) && b.stamp(false) != w.seen
}

// checkAlone says that the disk can only be called whole while nobody else has it open: what he writes beside a change that is under way
// leaves no trace of its own.
func (w *watch) checkAlone() {
	if b, ok := w.backing.(openElsewhere); !ok || b.openElsewhere() {
		w.whole = false
	}
}
