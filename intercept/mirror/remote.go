package mirror

import (
	"fmt"
	"time"

	"github.com/weirstor/weir/intercept/vfs"
)

// remoteFile is the state of a file on a link. The secondary opens a file only when the first
// change to it is sent.
type remoteFile struct {
	link   *Link
	handle uint64 // 0 if the file is not open on the secondary
	// lane carries all messages about the file, which keeps them in order. It can change only while
	// the file is clean, because then no change is on its way.
	lane *lane
}

// lockFile locks n.mu. If changes to the file must be sent, it returns the link, on which the file
// is then open.
func (f *FS) lockFile(n *node) *Link {
	for {
		n.mu.Lock()
		l := f.forwarding()
		if l == nil || n.remote.link == l && n.remote.handle != 0 {
			return l
		}
		if _, exists := f.tree.path(n); !exists {
			return nil
		}
		n.mu.Unlock()
		l.open(n)
	}
}

// lockPath takes a shared lock on the current path of n. It returns a nil lock if n has been
// removed.
func (f *FS) lockPath(n *node) (string, *pathLock) {
	for {
		rel, exists := f.tree.path(n)
		if !exists {
			return "", nil
		}
		lock := f.names.shared(rel)
		if now, exists := f.tree.path(n); exists && now == rel {
			return rel, lock
		}
		lock.unlock()
	}
}

// openLocal opens the file n on the local disk. It returns nil without an error if the file has
// been removed.
func (f *FS) openLocal(n *node) (vfs.File, error) {
	rel, lock := f.lockPath(n)
	if lock == nil {
		return nil, nil
	}
	defer lock.unlock()
	local, err := f.local.Open(f.scope.join(rel))
	if isGone(err) { // removed by another program
		f.tree.remove(rel)
		return nil, nil
	}
	return local, err
}

// open opens n on the secondary, unless it is open already, has been removed, or the link breaks.
func (l *Link) open(n *node) {
	n.opening.Lock()
	defer n.opening.Unlock()

	n.mu.RLock()
	open := n.remote.link == l && n.remote.handle != 0
	n.mu.RUnlock()

	if open {
		return
	}

	rel, lock := l.fs.lockPath(n)
	if lock == nil {
		return
	}

	handle := l.lastHandle.Add(1)
	_, err := l.call(message{op: opOpen, handle: handle, payload: []byte(rel)}, l.timeout())
	lock.unlock()
	n.mu.Lock()
	defer n.mu.Unlock()

	if err != nil || l.broken() {
		return
	}
	if n.remote.link != l {
		n.remote = remoteFile{link: l, lane: l.lanes[bulkLane]}
	}

	n.remote.handle = handle
}

// withFile calls fn with n locked and open on l. It does nothing if the file has been removed, and
// returns an error if the link has broken.
func (l *Link) withFile(n *node, fn func(remoteFile) error) error {
	current := l.fs.lockFile(n)
	defer n.mu.Unlock()
	if current != l {
		return l.Err()
	}
	return fn(n.remote)
}

// fileRequest is a request about an open file.
type fileRequest struct {
	*request // nil if nothing was sent, because the file has been removed or the link has broken
	link     *Link
}

// ask sends a request about n, behind the changes that were made to n so far. locked, unless nil,
// is called before any later change.
func (l *Link) ask(n *node, m message, locked func()) fileRequest {
	r := fileRequest{link: l}
	var q *lane
	_ = l.withFile(n, func(remote remoteFile) error { // await reports the error
		m.handle, q = remote.handle, remote.lane
		r.request = l.request(q, m)
		if locked != nil {
			locked()
		}
		return nil
	})

	if q != nil {
		q.flush()
	}
	return r
}

// await waits for the reply. It returns nil without an error if the file has been removed.
func (r fileRequest) await(timeout time.Duration) (*message, error) {
	if r.request == nil {
		return nil, r.link.Err()
	}
	if err := r.link.wait(r.request, timeout); err != nil {
		return nil, err
	}
	return &r.reply, nil
}

// syncFile syncs n on both disks at the same time. remoteErr is the reason why the link has broken.
func (l *Link) syncFile(n *node, local vfs.File, timeout time.Duration) (localErr, remoteErr error) {
	var number uint64
	r := l.ask(n, message{op: opSync}, func() { number = n.dirty.beginSync() })
	if err := l.fs.flushLocal(n, local.Datasync); err != nil {
		return err, nil
	}
	if _, err := r.await(timeout); err != nil {
		return nil, err
	}
	n.dirty.endSync(number)
	return nil, nil
}

// syncDir is syncFile for a directory. The caller holds its path lock.
func (l *Link) syncDir(rel string, timeout time.Duration) (localErr, remoteErr error) {
	f, q := l.fs, l.lanes[logLane]
	began := f.tree.beginSync()
	r := l.request(q, message{op: opSyncDir, payload: []byte(rel)})
	q.flush()

	localErr = f.onDisk(func() error { return f.local.SyncDir(f.scope.join(rel)) })
	if remoteErr = l.wait(r, timeout); localErr != nil || remoteErr != nil {
		return localErr, remoteErr
	}
	if r.reply.handle == 0 {
		return nil, l.fail(fmt.Errorf("the secondary has no directory %s", rel))
	}

	f.tree.endSync(rel, began)
	return nil, nil
}

// settle returns the result of a sync to the caller of the FS. If only the secondary has failed, it
// waits until the primary may continue alone.
func (l *Link) settle(localErr, remoteErr error) error {
	if localErr == nil && remoteErr != nil {
		<-l.released
	}
	return localErr
}
