package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weirstor/weir/intercept/vfs"
)

// parallelCalls is the number of files or directories that are created or synced at the same time.
const parallelCalls = 16

// ResyncOptions configure a resync.
type ResyncOptions struct {
	ScanOptions
	// UseMap states that the secondary is the copy that was attached last, or the partner meant by
	// Enable(true), and that nothing but this FS has changed it since. The resync then compares
	// only the ranges in the dirty map, if the map is complete.
	UseMap bool
}

// Resync makes the secondary equal to the primary, while the primary is in use. It can be called
// once for each link. The secondary's files are an unusable mixture until it succeeds.
//
// If Resync returns nil, the FS is paired: everything that has been synced is durable on the
// secondary, and every later sync waits for it. After an error, the link is closed and the FS is
// alone.
func (l *Link) Resync(ctx context.Context, opt ResyncOptions) error {
	f := l.fs
	f.mu.Lock()
	if f.link.Load() != l || !l.phase.CompareAndSwap(phaseAttached, phaseNames) {
		f.mu.Unlock()
		return errors.New("resync: the mirror link has been used or closed already")
	}

	f.mapValid = f.mapValid && opt.UseMap
	useMap := f.mapValid
	f.mu.Unlock()

	stop := l.breakOn(ctx)
	err := l.catchUp(ctx, opt, useMap)
	if !stop() {
		err = cmp.Or(err, context.Cause(ctx))
	}
	if err == nil {
		err = l.becomePaired()
	}

	if err != nil {
		l.fail(err)
		f.detach(l)
		return fmt.Errorf("resync: %w", err)
	}

	return nil
}

func (l *Link) catchUp(ctx context.Context, opt ResyncOptions, useMap bool) error {
	// The first pass does most of the work without a lock, so that the second one blocks the
	// gateway only briefly.
	entries, err := l.equalizeNames(l.slowTimeout())
	if err != nil {
		return err
	}
	if err := l.reclaim(entries, opt.ScanOptions, useMap); err != nil {
		return err
	}

	targets, err := l.startForwarding(useMap)
	if err != nil {
		return err
	}

	s := newScan(l, opt.ScanOptions, &l.resync)
	if err := s.files(ctx, targets, s.repair); err != nil {
		return err
	}

	// Again the first pass does most of the work, before hosts have to wait.
	if err := l.syncAll(); err != nil {
		return err
	}

	l.phase.Store(phaseWaiting)
	if err := l.syncAll(); err != nil {
		return err
	}
	return l.updateFree()
}

func (l *Link) becomePaired() error {
	f := l.fs
	f.mu.Lock()
	defer f.mu.Unlock()

	if err := l.Err(); err != nil {
		return err
	}

	f.mapValid = f.enabled.Load()
	l.phase.Store(phasePaired)

	go func() {
		if l.watchdog.run(f.opt.HangTimeout, l.released) {
			l.diskFailed(fmt.Errorf("%w for %v", ErrDiskHung, f.opt.HangTimeout))
		}
	}()

	return nil
}

// equalizeNames removes and creates files and directories on the secondary, and returns the local
// entries.
func (l *Link) equalizeNames(timeout time.Duration) ([]entry, error) {
	all, err := l.list(timeout)
	if err != nil {
		return nil, err
	}

	l.fs.mu.Lock()
	for _, e := range all.missing {
		l.fs.created[e.rel] = true
	}
	l.fs.mu.Unlock()

	for _, step := range []struct {
		op      op
		entries []entry
		kind    kind // 0 for all
	}{{opRemove, all.extra, 0}, {opMkdir, all.missing, kindDir}, {opCreate, all.missing, kindFile}} {
		var calls errgroup.Group
		calls.SetLimit(parallelCalls)

		for _, e := range step.entries {
			if step.kind == 0 || step.kind == e.kind {
				calls.Go(func() error {
					_, err := l.call(message{op: step.op, payload: []byte(e.rel)}, timeout)
					return err
				})
			}
		}

		if err := calls.Wait(); err != nil {
			return nil, err
		}
	}

	return all.local, nil
}

// startForwarding makes the names equal and starts sending all operations. It returns the files
// whose content may differ.
func (l *Link) startForwarding(useMap bool) ([]target, error) {
	files, err := l.lockAndEqualize(useMap)
	var targets []target
	for _, t := range files {
		t.node.mu.Lock() // waits for a write that began too early to be sent
		t.changes = t.node.dirty.snapshot()
		t.node.mu.Unlock()
		if t.changes == nil {
			l.fs.tree.unref(t.node)
		} else {
			targets = append(targets, t)
		}
	}

	return targets, err
}

// lockAndEqualize is the part of startForwarding during which no name can change. It returns all
// files.
func (l *Link) lockAndEqualize(useMap bool) ([]target, error) {
	f := l.fs
	defer f.names.exclusive(".").unlock()

	entries, err := l.equalizeNames(l.timeout())
	if err != nil {
		return nil, err
	}

	f.mu.Lock()
	defer f.mu.Unlock()

	if err := l.Err(); err != nil { // a newer link may own f.created
		return nil, err
	}

	var files []target
	f.tree.markChanged(".")

	for _, e := range entries {
		if f.created[e.rel] {
			f.tree.markReplaced(e.rel)
		}

		if e.kind == kindDir {
			f.tree.markChanged(e.rel)
			continue
		}

		n := f.tree.ref(e.rel)
		if !useMap || f.tree.isReplaced(n) {
			n.dirty.markFrom(0)
		}

		files = append(files, target{node: n, size: e.size, preallocated: e.allocated >= e.size})
	}

	clear(f.created)
	l.phase.Store(phaseForwarding)
	return files, nil
}

// repair makes one file equal and durable on both disks.
func (s *scan) repair(ctx context.Context, t target, local vfs.File) error {
	l := s.link
	if t.changes.syncFailed {
		local.Drop(0, 0) // the content on the disk is the one that lasts
	}
	if err := s.announceTruncation(t); err != nil {
		return err
	}

	var size int64
	err := l.withFile(t.node, func(remote remoteFile) (err error) {
		if size, err = local.Size(); err != nil {
			return err
		}
		remote.lane.put(message{op: opTruncate, handle: remote.handle, off: size})
		if n := min(size, t.size); t.preallocated && n > 0 {
			remote.lane.put(message{op: opAllocate, handle: remote.handle, n: n})
		}
		return nil
	})
	if err != nil {
		return err
	}

	err = s.compare(ctx, t, local, size, func(spans []span) error {
		if err := s.announce(t, span{spans[0].off, spans[len(spans)-1].end}); err != nil {
			return err
		}

		return l.withFile(t.node, func(remote remoteFile) error {
			for _, r := range spans {
				n, err := copyRange(local, remote, r, !t.preallocated)
				if err != nil {
					return err
				}
				s.progress.copied.Add(n)
			}
			off := spans[0].off
			remote.lane.put(message{op: opWriteback, handle: remote.handle, off: off, n: spans[len(spans)-1].end - off})
			return nil
		})
	})
	if err != nil {
		return err
	}
	return cmp.Or(l.syncFile(t.node, local, l.slowTimeout()))
}

// announce calls ScanOptions.Check.
func (s *scan) announce(t target, r span) error {
	if rel, exists := s.link.fs.tree.path(t.node); exists && s.check != nil {
		return s.check(rel, r.off, r.end-r.off)
	}
	return nil
}

// announceTruncation announces the part of the secondary's file that lies beyond the end of the
// primary's.
func (s *scan) announceTruncation(t target) error {
	reply, err := s.link.ask(t.node, message{op: opSize}, nil).await(s.link.slowTimeout())
	if reply == nil || reply.n <= t.size {
		return err
	}
	return s.announce(t, span{t.size, reply.n})
}

// copyRange queues the part of r that lies within the local file, and returns the number of bytes
// that are not in blocks of zeroes. If sparse is true, such blocks become holes. The caller holds
// the node's lock.
func copyRange(local vfs.File, remote remoteFile, r span, sparse bool) (copied int64, err error) {
	buf := chunkPool.Get().(*[chunkBytes]byte)
	defer chunkPool.Put(buf)

	for r.off < r.end {
		end := min(r.end, alignDown(r.off)+chunkBytes)
		n, err := readPadded(local, buf[:end-r.off], r.off)
		if err != nil {
			return copied, fmt.Errorf("read at offset %d: %w", r.off, err)
		}

		for p, off := buf[:n], r.off; len(p) > 0; {
			length, zero := leadingRun(p, off)
			if zero && sparse {
				remote.lane.put(message{op: opPunch, handle: remote.handle, off: off, n: length})
			} else {
				remote.lane.putWrite(remote.handle, [][]byte{p[:length]}, off, length)
			}
			if !zero {
				copied += length
			}
			p, off = p[length:], off+length
		}

		r.off = end
	}

	return copied, nil
}

// leadingRun returns the length of the blocks at the start of p that are either all zero or all not
// zero. p lies at offset off.
func leadingRun(p []byte, off int64) (length int64, zero bool) {
	for length < int64(len(p)) {
		end := min(int64(len(p)), alignUp(off+length+1)-off)
		if z := isZero(p[length:end]); length == 0 {
			zero = z
		} else if z != zero {
			break
		}
		length = end
	}
	return length, zero
}

// syncAll syncs each file and directory that has changes on both disks.
func (l *Link) syncAll() error {
	f := l.fs
	files, dirs := f.tree.unsynced()
	var syncs errgroup.Group
	syncs.SetLimit(parallelCalls)

	for _, n := range files {
		syncs.Go(func() error {
			defer f.tree.unref(n)
			local, err := f.openLocal(n)
			if local == nil {
				return err
			}
			defer local.Close()
			return cmp.Or(l.syncFile(n, local, l.slowTimeout()))
		})
	}

	for _, n := range dirs {
		syncs.Go(func() error {
			defer f.tree.unref(n)
			rel, lock := f.lockPath(n)
			if lock == nil {
				return nil
			}
			defer lock.unlock()

			localErr, remoteErr := l.syncDir(rel, l.slowTimeout())
			if isGone(localErr) { // removed by another program
				f.tree.remove(rel)
				return remoteErr
			}

			return cmp.Or(localErr, remoteErr)
		})
	}

	return syncs.Wait()
}

// Handover ends a link in order, after the gateway has closed its files. If it returns nil, the two
// copies are equal and durable, so the secondary may call Enable(true) when it takes over. In every
// case the link is closed afterwards, and the FS is still paired.
func (l *Link) Handover(ctx context.Context) error {
	defer l.Close()
	if l.fs.paired() != l {
		return errors.New("handover: the secondary is not in sync")
	}
	defer l.breakOn(ctx)()

	if err := cmp.Or(l.syncAll(), l.Err()); err != nil {
		return fmt.Errorf("handover: %w", err)
	}

	changed := false
	l.fs.tree.visit(func(n *node) { changed = changed || n.changed != 0 || !n.dirty.clean() })
	if changed {
		return errors.New("handover: files are still being written")
	}
	return nil
}
