package vm

import (
	"encoding/binary"
	"errors"
	"sync"

	"golang.org/x/sys/unix"
)

// fileWatches is shared by all VMs, because a user may have only 128 instances of inotify.
var fileWatches inotify

// inotify notices the first change of each watched file. The kernel then removes the watch, so it
// needs no cleanup, and costs a running VM nothing.
type inotify struct {
	mu    sync.Mutex
	fd    int
	armed map[int32]*fileWatch // by watch descriptor; nil until fd is open
}

// fileWatch identifies a watch by its address.
type fileWatch struct{ descriptor int32 }

func (n *inotify) watch(path string) (_ *fileWatch, err error) {
	n.mu.Lock()
	defer n.mu.Unlock()

	if n.armed == nil {
		if n.fd, err = unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK); err != nil {
			return nil, err
		}
		n.armed = map[int32]*fileWatch{}
	}

	n.readEventsLocked()
	wd, err := unix.InotifyAddWatch(n.fd, path, unix.IN_MODIFY|unix.IN_MOVE_SELF|unix.IN_ONESHOT)
	if err != nil {
		return nil, err
	}
	if n.armed[int32(wd)] == nil {
		n.armed[int32(wd)] = &fileWatch{int32(wd)}
	}
	return n.armed[int32(wd)], nil
}

// fired reports whether the file may have been written, renamed, deleted or unmounted since the
// watch began.
func (n *inotify) fired(w *fileWatch) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.readEventsLocked()
	return n.armed[w.descriptor] != w
}

func (n *inotify) readEventsLocked() {
	for {
		var event [unix.SizeofInotifyEvent]byte // the event of a file has no name
		_, err := unix.Read(n.fd, event[:])
		if errors.Is(err, unix.EAGAIN) {
			return
		}
		descriptor := int32(binary.NativeEndian.Uint32(event[:]))
		if err != nil || descriptor < 0 { // the queue has overflowed
			clear(n.armed)
			return
		}
		delete(n.armed, descriptor)
	}
}
