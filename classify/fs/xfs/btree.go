package xfs

import (
	"github.com/weirstor/weir/classify/fs"
	"github.com/weirstor/weir/target"
)

// tree walks a B+tree of an allocation group. Its pointers have 32 bits and are relative to the
// group (struct xfs_btree_block, short form).
type tree struct {
	f     *FileSystem
	ag    uint64
	magic [2]string // version 5, version 4
	key   int       // key size in an inner block, in bytes
	fuel  *fs.ReadBudget

	block func(target.Range)                  // if not nil, called for each block of the tree
	leaf  func(b []byte, n int) (bool, error) // if not nil, called with each leaf's records; false ends the walk
}

// header is the number of bytes before records and keys.
func (t *tree) header() int {
	if t.f.v5 {
		return 56
	}
	return 16
}

// walk visits the subtree at block and returns false if t.leaf does. It skips blocks with the wrong
// magic number or level.
func (t *tree) walk(block uint64, level int) (bool, error) {
	span := t.f.agSpan(t.ag, block, 1)
	if span.Len == 0 || level < 0 || level >= maxDepth || !t.fuel.Use(1) {
		return true, nil
	}

	b, err := t.f.read(span)
	if err != nil {
		return false, err
	}

	magic := t.magic[1]
	if t.f.v5 {
		magic = t.magic[0]
	}
	if string(b[:4]) != magic || int(be16(b, 4)) != level {
		return true, nil
	}
	if t.block != nil {
		t.block(span)
	}

	n, body := int(be16(b, 6)), b[t.header():]
	if level == 0 {
		if t.leaf == nil {
			return true, nil
		}
		return t.leaf(body, n)
	}

	most := len(body) / (t.key + 4)
	for i := range min(n, most) {
		if more, err := t.walk(uint64(be32(body, most*t.key+4*i)), level-1); !more || err != nil {
			return more, err
		}
	}

	return true, nil
}
