package xfs

import (
	"encoding/binary"
)

// Operations of a record (struct xlog_op_header).
const (
	opHeader    = 12
	opClient    = 0x69 // XFS_TRANSACTION
	opStart     = 0x01
	opCommit    = 0x02
	opContinue  = 0x04 // the region goes on in the next record
	opContinued = 0x08 // this one does
	opEnd       = 0x10
	opUnmount   = 0x20
)

// Items of a transaction: what the first two bytes of their first region say.
const (
	itemInode  = 0x123b
	itemBuffer = 0x123c
	itemCreate = 0x123f
)

const (
	transMagic  = 0x5452414e // begins the header of a transaction (struct xfs_trans_header)
	transHeader = 16

	itemRegions = 1 << 12 // regions of an item; XFS has at most some hundreds
)

// item is one thing that a transaction changed: what it is, and the bytes that change.
type item struct {
	regions [][]byte
}

func (i *item) kind() uint16 { return le16(i.regions[0], 0) }

// whole reports whether all regions of an item are there.
func (i *item) whole() bool {
	n := 0
	if len(i.regions[0]) >= 4 {
		n = int(le16(i.regions[0], 2))
	}
	return n == len(i.regions)
}

// transaction is one whose commit has not been seen yet.
type transaction struct {
	lsn     uint64
	header  []byte // until it is complete
	items   []item
	damaged bool
	bytes   int64
}

// add takes the bytes of one operation.
func (t *transaction) add(b []byte, flags byte) {
	t.bytes += int64(len(b)) + 64
	switch {
	case len(b) == 0 || t.damaged: // a damaged one is never replayed
	case flags&opContinued != 0 && len(t.items) == 0:
		t.head(append(t.header, b...))
	case flags&opContinued != 0:
		t.extend(b)
	case len(t.items) == 0 && len(t.header) < transHeader:
		t.head(b)
	default:
		t.region(b)
	}
}

// head takes the header of the transaction, which may come in two pieces.
func (t *transaction) head(b []byte) {
	t.header = append([]byte(nil), b...)
	if len(b) > transHeader || len(b) >= 4 && le32(b, 0) != transMagic {
		t.damaged = true
	}
}

// extend adds to the last region.
func (t *transaction) extend(b []byte) {
	regions := t.items[len(t.items)-1].regions
	last := len(regions) - 1
	regions[last] = append(regions[last], b...)
}

// region takes the next region, of the last item or of a new one.
func (t *transaction) region(b []byte) {
	b = append([]byte(nil), b...) // the record is large, and what waits is to hold no more than itself
	if n := len(t.items); n > 0 && !t.items[n-1].whole() {
		t.items[n-1].regions = append(t.items[n-1].regions, b)
		t.damaged = t.damaged || len(t.items[n-1].regions) > itemRegions
		return
	}
	if len(b) < 4 || le16(b, 2) == 0 {
		t.damaged = true
		return
	}
	t.items = append(t.items, item{regions: [][]byte{b}})
}

func le16(b []byte, at int) uint16 { return binary.LittleEndian.Uint16(b[at:]) }
func le32(b []byte, at int) uint32 { return binary.LittleEndian.Uint32(b[at:]) }
func le64(b []byte, at int) uint64 { return binary.LittleEndian.Uint64(b[at:]) }
