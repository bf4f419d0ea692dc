package disk

import (
	"fmt"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/intercept/ident"
)

// watch detects, without reading a disk, that another program may have written to it. Its Disk uses
// it with the work mutex held. Only inspect may be called without that mutex.
type watch struct {
	whole bool // no other program can have written since the whole disk was known to match its point

	mu      sync.Mutex // held to change the fields below, and by inspect
	backing Backing    // nil while the disk is not open
	seen    stamp      // the disk's stamp, as long as no other program writes to it
}

// stamp is the file metadata that changes whenever the file is written. The zero stamp means
// unknown.
type stamp struct {
	File    uint64 // inode
	Size    int64  // bytes
	Changed int64  // modification time, in Unix nanoseconds
}

// stamped is a Backing that can report its stamp. If fresh is set, the file first gets a new stamp
// that differs from that of any write in the same clock tick.
type stamped interface{ stamp(fresh bool) stamp }

// openElsewhere is a Backing that can tell whether somebody else has it open.
type openElsewhere interface{ openElsewhere() bool }

func (b *file) stamp(fresh bool) stamp {
	if b.block { // the times belong to the device node, and change for other reasons
		return stamp{}
	}

	if fresh {
		now := unix.NsecToTimespec(time.Now().UnixNano()) // finer than the file system's clock, which ticks in milliseconds
		// This fails if the process does not own the file. The stamp is then merely less precise.
		_ = unix.UtimesNanoAt(unix.AT_FDCWD, fmt.Sprintf("/proc/self/fd/%d", b.f.Fd()), []unix.Timespec{now, now}, 0)
	}

	var st unix.Stat_t
	if err := unix.Fstat(int(b.f.Fd()), &st); err != nil {
		return stamp{}
	}
	return stampOf(&st)
}

func stampOf(st *unix.Stat_t) stamp {
	return stamp{File: st.Ino, Size: st.Size, Changed: st.Mtim.Nano()}
}

// inSidecar encodes the stamp as the To mark of a sidecar, which a clean disk does not otherwise
// use. whole means that the whole disk is known to match its point.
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

// seen returns the stamp that the disk had when it reached the clean state recorded in the sidecar,
// or after a step of a prefill.
func (s *sidecar) seen() (st stamp, whole bool) {
	if s.Phase != phaseClean && !s.isPrefill() {
		return stamp{}, false
	}
	return stamp{File: s.To.Number, Size: s.To.Size, Changed: int64(s.To.Point.End)}, s.To.Point.Digest[0] == 1
}

// set makes the watch compare b with an earlier stamp. With the zero stamp it detects no writes,
// and with a nil backing it detects nothing.
func (w *watch) set(b Backing, seen stamp, whole bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.backing, w.seen, w.whole = b, seen, whole
}

// inspect calls f with whether the disk was written to, removed or replaced. The watch takes no new
// stamp until f returns.
func (w *watch) inspect(f func(changed bool)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	m, ok := w.backing.(movable)
	f(ok && m.moved() || w.touched())
}

// fresh gives the disk a new stamp, which stays the same until the disk is written again.
func (w *watch) fresh() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.seen = stamp{}
	if b, ok := w.backing.(stamped); ok {
		w.seen = b.stamp(true)
	}
}

// touched reports whether the disk has been written to since it was stamped.
func (w *watch) touched() bool {
	b, ok := w.backing.(stamped)
	return ok && w.seen != (stamp{}) && b.stamp(false) != w.seen
}

// checkExclusive clears whole if another process may have the disk open, because a foreign write
// during one of our own changes would leave no trace in the stamp.
func (w *watch) checkExclusive() {
	if b, ok := w.backing.(openElsewhere); !ok || b.openElsewhere() {
		w.whole = false
	}
}
