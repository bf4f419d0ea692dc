package codec

import (
	"encoding/binary"
	"strings"
	"sync"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/intercept/ident"
)

// inodeLogRead bounds how much of a log that was not seen as it was written is read, bytes.
const inodeLogRead = 256 << 20

// How many inodes, and how many pieces of other metadata, are known to be in the log of a volume, and how many of both in those of all
// volumes of a group.
const (
	inodeLogMax  = 1 << 17
	inodeLogsMax = 1 << 18

	inodeLogEntryBytes = 50
)

// inodeLogs are those of the volumes of a group.
//
// Invariant: known is the number of inodes and pieces in all of them together, at most inodeLogsMax.
type inodeLogs struct {
	reading sync.Mutex // of jobs: the first that needs a log reads it, and none changes it afterwards
	of      map[ident.VolumeID]*inodeLog
	known   int
}

// keep drops the logs of volumes that are not among changes: they have left the group.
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

// add makes an item of log l known unless a later change of its inode is, or there is no room.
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

// inodeLog knows where in the log of an XFS file system the newest core of each inode is, and the newest content of other
// metadata. It is a hint: the log is a ring. The log is read once and then followed by the writes to it. Cores are found by magic and
// inode number, without parsing records, so each find is checked.
type inodeLog struct {
	at     map[uint64]logItem // by number of the inode
	pieces map[uint64]int64   // by piece of the file system
	base   int64              // of the volume: where the file system begins; -1 if that is not known
}

// logItem is a core in the log.
type logItem struct {
	inode  uint64
	change uint64 // which change of the inode it is
	addr   int64
}

// eachItem calls f with the cores that content of a log at addr contains whole. They begin at multiples of four; of one that
// crosses the beginning of a sector, four bytes were replaced.
func eachItem(b []byte, addr int64, f func(logItem)) {
	for p := 0; p+inodeCore <= len(b); p += 4 {
		if b[p] != 'N' || b[p+1] != 'I' || b[p+4] != 3 {
			continue
		}
		f(logItem{binary.LittleEndian.Uint64(b[p+inodeNumber:]), binary.LittleEndian.Uint64(b[p+inodeChange:]), addr + int64(p)})
	}
}

// loggedItem is a core, or pieces, that the epoch has written to the log of a volume.
type loggedItem struct {
	volume ident.VolumeID
	logItem
	logRun // if it has pieces
}

// learnLog makes what the accepted epoch has written to logs known.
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

// readsInodes reports whether the inodes of a volume may travel as its log has them.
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

// inodeLogOf returns what is known of the log of a volume. The whole log is read once, what each epoch writes to it is known
// when the epoch is accepted.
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

// readLog reads the log as it was at the previous point. What can not be read is not known.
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
			at += int64(len(p)) - blockSize*int64(min(1, len(p)/scanPiece)) // items that cross the end
		}
		at = end
	}
}

// noteLog notes the cores in blocks [from, to) of w, if they are of a log, for Accept.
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
