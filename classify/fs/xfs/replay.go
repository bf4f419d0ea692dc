package xfs

import (
	"cmp"
	"slices"

	"github.com/weirstor/weir/classify/fs"
)

// replay applies the log's transactions to an overlay on the file system, in commit order.
type replay struct {
	f       *FileSystem
	over    *overlay
	open    map[uint32]*transaction
	pending int64           // total size of the open transactions, in bytes
	left    int64           // remaining budget for reads from the file system, in bytes
	cut     bool            // a limit stopped the replay before the end of the log
	damaged bool            // a committed change is invalid and was not replayed
	intents map[uint64]bool // unfinished changes of a file's block map, by intent ID
}

// openMax limits the number of uncommitted transactions.
const openMax = 1 << 12

func newReplay(f *FileSystem) *replay {
	return &replay{
		f:       f,
		over:    newOverlay(f.r),
		open:    map[uint32]*transaction{},
		left:    readBytes,
		intents: map[uint64]bool{},
	}
}

// logDamaged is the value of fs.Replay.Cut for a log with invalid records.
const logDamaged = "its log is damaged"

// incomplete explains why the overlay may differ from what a mount would show. It returns "" if it
// does not.
func (p *replay) incomplete() string {
	switch {
	case p.damaged:
		return logDamaged
	case p.cut:
		return "its log holds more changes than Weir replays"
	case len(p.intents) > 0:
		return "its log holds an unfinished remapping of a file's blocks"
	}
	return ""
}

// record processes the operations of a log record. It returns false if damage or a limit ends the
// replay.
func (p *replay) record(r *record) (bool, error) {
	b := r.payload
	for range r.ops {
		if len(b) < opHeader {
			p.damaged = true
			return false, nil
		}

		id, n, client, flags := be32(b, 0), int64(be32(b, 4)), b[8], b[9]
		b = b[opHeader:]
		if n > int64(len(b)) || client != opClient && flags&opUnmount == 0 {
			p.damaged = true
			return false, nil
		}

		more, err := p.operation(id, r.lsn, b[:n:n], flags)
		if !more || err != nil {
			return false, err
		}

		b = b[n:]
	}

	return true, nil
}

// operation processes one operation of a transaction. It returns false if the replay must stop.
func (p *replay) operation(id uint32, lsn uint64, b []byte, flags byte) (bool, error) {
	t := p.open[id]
	switch {
	case flags&opUnmount != 0:
		return true, nil
	case flags&opStart != 0:
		if len(p.open) >= openMax {
			p.cut = true
			return false, nil
		}
		p.drop(id)
		p.open[id] = &transaction{lsn: lsn}
		return true, nil
	case t == nil:
		return true, nil // the transaction began before the log's tail
	case flags&opCommit != 0:
		p.drop(id)
		if t.damaged {
			p.damaged = true
			return false, nil
		}
		return p.commit(t)
	}

	before := t.bytes
	t.add(b, flags)
	p.pending += t.bytes - before
	p.cut = p.pending+p.over.bytes() > replayedBytes
	return !p.cut, nil
}

func (p *replay) drop(id uint32) {
	if t := p.open[id]; t != nil {
		p.pending -= t.bytes
		delete(p.open, id)
	}
}

// order returns an item's rank in the replay of a transaction: buffers first, then inodes, then
// cancelled buffers.
func order(i *item) int {
	switch i.kind() {
	case itemBuffer, itemCreate:
		if i.kind() == itemBuffer && len(i.regions[0]) >= 8 && le16(i.regions[0], 4)&bufferCancelled != 0 {
			return 2
		}
		return 0
	}
	return 1
}

// cost returns upper bounds, in bytes, on the overlay memory and the disk reads needed to replay an
// item.
func (p *replay) cost(i *item) (memory, read int64) {
	h, n := i.regions[0], int64(0)
	switch kind := i.kind(); {
	case kind == itemBuffer && len(h) >= bufferMap && order(i) == 0:
		at, sectors := int64(le64(h, 8)), min(int64(le16(h, 6)), bufferSectors)
		read = sectors * logSector
		for k := range sectors {
			if !p.over.holds(at + k) {
				n++
			}
		}
	case kind == itemCreate:
		n = int64(p.f.inodesPerAllocation()) * p.f.inodeSize / logSector
	case kind == itemInode:
		n = max(1, p.f.inodeSize/logSector)
		read = n * logSector
	}

	return n * (logSector + overlayEntry), read
}

// commit replays a whole transaction. If that would exceed a limit, it applies nothing and ends the
// replay.
func (p *replay) commit(t *transaction) (bool, error) {
	room := overlayBytesMax - p.over.bytes()
	for i := range t.items {
		memory, read := p.cost(&t.items[i])
		if room, p.left = room-memory, p.left-read; room < 0 || p.left < 0 {
			p.cut = true
			return false, nil
		}
	}

	slices.SortStableFunc(t.items, func(a, b item) int { return cmp.Compare(order(&a), order(&b)) })

	for i := range t.items {
		x := &t.items[i]
		if !x.whole() {
			p.damaged = true
			continue
		}

		var err error
		switch x.kind() {
		case itemBuffer:
			err = p.buffer(x, t.lsn)
		case itemCreate:
			err = p.create(x)
		case itemInode:
			err = p.inode(x, t.lsn)
		case itemRemap, itemRemapDone, itemExchange, itemExchangeDone:
			p.intent(x)
		}

		if err != nil {
			return false, err
		}
	}

	return true, nil
}

// intent tracks the operations that change a file's block map in several transactions. Between
// them, the map is wrong.
func (p *replay) intent(x *item) {
	switch h := x.regions[0]; {
	case len(h) < 16:
		p.damaged = true
	case x.kind() == itemRemap || x.kind() == itemExchange:
		p.intents[le64(h, 8)] = true
	default:
		delete(p.intents, le64(h, 8))
	}
}

// within reports whether n sectors starting at sector are inside the device and outside the log.
func (p *replay) within(sector, n int64) bool {
	log := p.f.fsSpan(p.f.logStart, p.f.logBlocks)
	end := p.f.size / logSector // not that of the file system, which the log may have grown
	return sector >= 0 && n > 0 && n <= end && sector <= end-n &&
		((sector+n)*logSector <= log.Off || sector*logSector >= log.Off+log.Len)
}

var _ fs.View = (*overlay)(nil)
