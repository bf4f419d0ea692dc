package mirror

import (
	"errors"
	"fmt"
	"syscall"

	"golang.org/x/sync/errgroup"

	"github.com/weirstor/weir/intercept/vfs"
)

// reclaim frees the space that the secondary uses for data which the primary has discarded or cut
// off. It precedes all writes of a resync, so a secondary needs no more space than the primary.
//
// It runs before operations are forwarded, because those would fail on a full disk. It needs no
// locks: it changes only ranges that the rest of the resync compares.
func (l *Link) reclaim(entries []entry, opt ScanOptions, useMap bool) error {
	var files errgroup.Group
	files.SetLimit(scanFiles)

	for _, e := range entries {
		if e.kind != kindFile {
			continue
		}
		files.Go(func() error {
			if err := l.reclaimFile(e, opt, useMap); err != nil {
				return l.fail(fmt.Errorf("%s: %w", e.rel, err))
			}
			return nil
		})
	}

	return files.Wait()
}

// reclaimer frees space in one file of the secondary.
type reclaimer struct {
	link   *Link
	rel    string
	local  vfs.File
	handle uint64                               // on the secondary
	check  func(rel string, off, n int64) error // see ScanOptions.Check; may be nil
}

func (l *Link) reclaimFile(e entry, opt ScanOptions, useMap bool) error {
	f := l.fs
	n := f.tree.ref(e.rel)
	defer f.tree.unref(n)

	changed := n.dirty.snapshot()
	if !useMap || f.tree.isReplaced(n) {
		changed = &changes{tail: 0}
	}
	if changed == nil {
		return nil
	}

	local, err := f.openLocal(n)
	if local == nil {
		return err
	}
	defer local.Close()

	r := reclaimer{link: l, rel: e.rel, local: local, handle: l.lastHandle.Add(1), check: opt.Check}
	if _, err := r.call(message{op: opOpen, payload: []byte(e.rel)}); err != nil {
		return err
	}
	defer r.send(message{op: opClose})

	size, err := r.shorten()
	if err != nil {
		return err
	}

	// A reserved range reads as a hole too, and the secondary must keep its reservation.
	if e.allocated < e.size {
		for within := range changed.spans(size) {
			if err := r.punchHoles(span{within.off, min(within.end, size)}); err != nil {
				return err
			}
		}
	}

	_, err = r.call(message{op: opSize}) // the reply follows the changes
	return err
}

func (r reclaimer) send(m message) {
	m.handle = r.handle
	r.link.lanes[logLane].put(m)
}

func (r reclaimer) call(m message) (message, error) {
	m.handle = r.handle
	return r.link.call(m, r.link.slowTimeout())
}

// announce lets the file's owner repair a range that the primary has lost, before the secondary's
// copy of it is freed.
func (r reclaimer) announce(s span) error {
	if r.check == nil {
		return nil
	}
	return r.check(r.rel, s.off, s.end-s.off)
}

// shorten cuts the secondary's file to the length of the primary's. It returns the length of the
// secondary's file.
func (r reclaimer) shorten() (int64, error) {
	remote, err := r.call(message{op: opSize})
	if err != nil {
		return 0, err
	}
	size, err := r.local.Size()
	if err != nil || size >= remote.n {
		return remote.n, err
	}

	if err := r.announce(span{size, remote.n}); err != nil {
		return 0, err
	}
	size, err = r.local.Size() // a repair extends the file
	if err != nil || size >= remote.n {
		return remote.n, err
	}

	r.send(message{op: opTruncate, off: size})
	return size, nil
}

// punchHoles repeats the primary's holes within a range on the secondary. It takes one round trip
// for each chunk that has a hole, and skips the secondary's holes.
func (r reclaimer) punchHoles(within span) error {
	for {
		hole, err := nextHole(r.local, within)
		if err != nil || hole.off == hole.end {
			return err
		}
		data, err := r.call(message{op: opSeek, off: hole.off})
		if err != nil || data.off >= within.end {
			return err
		}

		start := max(hole.off, alignDown(data.off))
		chunk := span{start, min(start+chunkBytes, within.end)}
		if err := eachHole(r.local, chunk, r.announce); err != nil {
			return err
		}
		if err := eachHole(r.local, chunk, r.punch); err != nil { // without those that were just repaired
			return err
		}

		within.off = chunk.end
	}
}

func (r reclaimer) punch(s span) error {
	r.send(message{op: opPunch, off: s.off, n: s.end - s.off})
	return nil
}

func eachHole(f vfs.File, within span, visit func(span) error) error {
	for {
		hole, err := nextHole(f, within)
		if err != nil || hole.off == hole.end {
			return err
		}
		if err := visit(hole); err != nil {
			return err
		}
		within.off = hole.end
	}
}

// nextHole returns the whole blocks of the first hole within a range of f. The result is empty if
// there is none. The file may change meanwhile.
func nextHole(f vfs.File, within span) (span, error) {
	for off := within.off; off < within.end; {
		data, err := nextData(f, off, within.end)
		if err != nil {
			return span{}, err
		}
		if hole := (span{alignUp(off), alignDown(min(data, within.end))}); hole.off < hole.end {
			return hole, nil
		}
		if data >= within.end {
			break
		}

		next, err := f.NextHole(data)
		if errors.Is(err, syscall.ENXIO) { // the file has become shorter
			break
		}
		if err != nil {
			return span{}, err
		}
		off = alignUp(max(next, data+1))
	}

	return span{}, nil
}
