package codec

import (
	"encoding/binary"
	"strings"
	"sync"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/intercept/ident"
)

// inodeLogRead is the maximum number of bytes read when an existing XFS log is first scanned.
const inodeLogRead = 256 << 20

// Limits on the tracked log entries. inodeLogMax applies per volume, to inodes and to pieces of
// other metadata separately. inodeLogsMax applies to both together over all volumes of a group.
const (
	inodeLogMax  = 1 << 17
	inodeLogsMax = 1 << 18

	inodeLogEntryBytes = 50
)

// inodeLogs holds the inodeLog of each volume of a group.
//
// Invariant: known is the total number of inodes and pieces in all logs, and is at most
// inodeLogsMax.
type inodeLogs struct {
	reading sync.Mutex // held by jobs; the first job that needs a log reads it, and no job modifies it afterwards
	of      map[ident.VolumeID]*inodeLog
	known   int
}

// keep drops the logs of volumes that are not in changes, because those volumes have left the
// group.
func (s *inodeLogs) keep(changes []VolumeChange) {
	if len(s.of) == 0 {
		return
	}

	there := make(map[ident.VolumeID]bool, len(changes))
	for i := range changes {
		there[changes[i].Volume] = true
	}

	for v, l := range s.of {
		if !there[v] {
			s.known -= len(l.at) + len(l.pieces)
			delete(s.of, v)
		}
	}
}

// add records the item x in l, unless a later change of the same inode is recorded or the limits
// are reached.
func (s *inodeLogs) add(l *inodeLog, x logItem) {
	have, ok := l.at[x.inode]
	switch {
	case ok && have.change <= x.change:
		l.at[x.inode] = x
	case !ok && len(l.at) < inodeLogMax && s.known < inodeLogsMax:
		l.at[x.inode] = x
		s.known++
	}
}

// inodeLog records where the log of an XFS file system holds the newest core of each inode and the
// newest content of other metadata. It is only a hint, because the log is a ring that overwrites
// old entries. The log is read once, and the record is then updated from writes to the log. Cores
// are recognised by magic and inode number, without parsing log records, so every hit is verified.
type inodeLog struct {
	at     map[uint64]logItem // by inode number
	pieces map[uint64]int64   // log address by piece number in the file system
	base   int64              // volume offset of the file system; -1 if unknown
}

// logItem is an inode core in the XFS log.
type logItem struct {
	inode  uint64
	change uint64 // the inode's change counter
	addr   int64
}

// eachItem calls f for each complete inode core in b, which is log content at address addr. Cores
// start at multiples of four. Where a core crosses a sector boundary, XFS has replaced four of its
// bytes.
func eachItem(b []byte, addr int64, f func(logItem)) {
	for p := 0; p+inodeCore <= len(b); p += 4 {
		if b[p] != 'N' || b[p+1] != 'I' || b[p+4] != 3 {
			continue
		}
		f(logItem{binary.LittleEndian.Uint64(b[p+inodeNumber:]), binary.LittleEndian.Uint64(b[p+inodeChange:]), addr + int64(p)})
	}
}

// loggedItem is an inode core or a run of pieces that the epoch wrote to a volume's XFS log.
type loggedItem struct {
	volume ident.VolumeID
	logItem
	logRun // set if the item is a run of pieces
}

// learnLog records the items that the accepted epoch wrote to XFS logs.
func (e *Encoder) learnLog() {
	for _, x := range e.pending.logged {
		l := e.inodeLogs.of[x.volume]
		switch {
		case l == nil:
		case x.n > 0:
			e.inodeLogs.addRun(l, x.logRun)
		default:
			e.inodeLogs.add(l, x.logItem)
		}
	}
}

// readsInodes reports whether the volume's inodes may be encoded as copies from its XFS log.
func (fm *fsMatcher) readsInodes(c *VolumeChange) bool {
	return fm.frameType >= inodeFrameType && c.Old != nil && strings.Contains(c.Map.FileSystem(), "xfs")
}

// hasInodes reports whether there are inodes of XFS in the blocks [from, to) of w.
func (fm *fsMatcher) hasInodes(i int, w *window, from, to int) bool {
	if !fm.readsInodes(&fm.changes[i]) {
		return false
	}
	for k := from; k < to; k++ {
		if isInode(w.new[k*blockSize:]) {
			return true
		}
	}
	return false
}

// inodeLogOf returns the inodeLog of volume i, and reads the whole log on first use. An epoch's
// writes to the log are added when the epoch is accepted.
func (fm *fsMatcher) inodeLogOf(i int) *inodeLog {
	c := &fm.changes[i]
	fm.logs.reading.Lock()
	defer fm.logs.reading.Unlock()
	l := fm.logs.of[c.Volume]
	if l == nil {
		l = &inodeLog{at: map[uint64]logItem{}, pieces: map[uint64]int64{}, base: -1}
		fm.logs.of[c.Volume] = l
		fm.readLog(c, l)
	}
	return l
}

// readLog scans the log at the previous point into l. It skips unreadable parts.
func (fm *fsMatcher) readLog(c *VolumeChange, l *inodeLog) {
	var buf []byte
	left := int64(inodeLogRead)
	super := superblocks{left: superblocksRead}
	for at := int64(0); at < c.Size; {
		kind, end := c.Map.RegionAt(at)
		end = min(end, c.Size)
		if kind == classify.Superblock {
			super.look(c, at)
		}

		if kind == classify.Journal {
			if l.base < 0 {
				l.base = super.of(at)
			}
			end = min(end, at+left)
			left -= end - at
		}

		if end == at {
			break
		}

		for kind == classify.Journal && at < end {
			if buf == nil {
				buf = make([]byte, scanPiece)
			}

			p := buf[:min(scanPiece, end-at)]
			if readView(c.Old, p, c.Volume, at) == nil {
				eachItem(p, at, func(x logItem) { fm.logs.add(l, x) })
				eachRun(p, at, func(x logRun) { fm.logs.addRun(l, x) })
			}

			if int64(len(p)) <= inodeCore {
				break
			}

			at += int64(len(p)) - blockSize*int64(min(1, len(p)/scanPiece)) // overlap the reads to catch items that cross the end
		}

		at = end
	}
}

// noteLog saves the cores and pieces in the blocks [from, to) of w for Accept, if the blocks belong
// to an XFS log.
func (fm *fsMatcher) noteLog(i int, w *window, from, to int) {
	c := &fm.changes[i]
	if kind, _ := c.Map.RegionAt(w.off + int64(from*blockSize)); kind != classify.Journal || !fm.readsInodes(c) {
		return
	}

	lo := max(0, from*blockSize-blockSize)
	eachItem(w.new[lo:to*blockSize], w.off+int64(lo), func(x logItem) {
		if len(fm.logged) < inodeLogMax {
			fm.logged = append(fm.logged, loggedItem{volume: c.Volume, logItem: x})
		}
	})

	eachRun(w.new[lo:to*blockSize], w.off+int64(lo), func(x logRun) {
		if len(fm.logged) < inodeLogMax {
			fm.logged = append(fm.logged, loggedItem{volume: c.Volume, logRun: x})
		}
	})
}
