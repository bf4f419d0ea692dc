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
	opContinue  = 0x04 // the region continues in the next record
	opContinued = 0x08 // the operation continues a region from the previous record
	opEnd       = 0x10
	opUnmount   = 0x20
)

// Item types, stored in the first two bytes of an item's first region.
const (
	itemInode  = 0x123b
	itemBuffer = 0x123c
	itemCreate = 0x123f

	itemRemap, itemRemapDone       = 0x1244, 0x1245 // XFS_LI_BUI, XFS_LI_BUD
	itemExchange, itemExchangeDone = 0x1248, 0x1249 // XFS_LI_XMI, XFS_LI_XMD
)

const (
	transMagic  = 0x5452414e // begins the header of a transaction (struct xfs_trans_header)
	transHeader = 16

	itemRegions = 1 << 12 // limit on the regions of one item; XFS writes at most a few hundred
)

// item is one change in a transaction. Its first region is a format header, and the others hold the
// new bytes.
type item struct {
	regions [][]byte
}

func (i *item) kind() uint16 { return le16(i.regions[0], 0) }

// whole reports whether the item has received all its regions.
func (i *item) whole() bool {
	n := 0
	if len(i.regions[0]) >= 4 {
		n = int(le16(i.regions[0], 2))
	}
	return n == len(i.regions)
}

// transaction collects the items of a transaction whose commit record has not been read yet.
type transaction struct {
	lsn     uint64
	header  []byte // the part of the header received so far
	items   []item
	damaged bool
	bytes   int64
}

// add appends the data of one log operation to the transaction.
func (t *transaction) add(b []byte, flags byte) {
	t.bytes += int64(len(b)) + 64

	switch {
	case len(b) == 0 || t.damaged: // a damaged transaction is never replayed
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

// head stores and checks the transaction header, which may arrive in two pieces.
func (t *transaction) head(b []byte) {
	t.header = append([]byte(nil), b...)
	if len(b) > transHeader || len(b) >= 4 && le32(b, 0) != transMagic {
		t.damaged = true
	}
}

// extend appends b to the last region.
func (t *transaction) extend(b []byte) {
	regions := t.items[len(t.items)-1].regions
	last := len(regions) - 1
	regions[last] = append(regions[last], b...)
}

// region adds a region to the last item, or starts a new item if the last one is complete.
func (t *transaction) region(b []byte) {
	b = append([]byte(nil), b...) // copy, so that a pending transaction does not keep the whole record in memory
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
