package xfs

import (
	"fmt"

	"github.com/weirstor/weir/classify/fs"
)

// Flags of an extended attribute, and the magic numbers of the blocks that hold them
// (libxfs/xfs_da_format.h).
const (
	attrLocal      = 1 << 0 // the value is in the leaf block
	attrTrusted    = 1 << 1
	attrSecurity   = 1 << 2
	attrParent     = 1 << 3 // a parent pointer, which is internal
	attrIncomplete = 1 << 7 // still being created or removed

	attrLeaf4, attrLeaf5 = 0xfbee, 0x3bee
	attrNode4, attrNode5 = 0xfebe, 0x3ebe

	maxAttrBlocks = 1 << 14
)

// Xattrs implements fs.FileSystem.
func (f *FileSystem) Xattrs(ino *fs.Inode) ([]fs.Xattr, error) {
	raw := make([]byte, f.inodeSize)
	if err := f.r.ReadAt(raw, ino.Record.Off); err != nil {
		return nil, fmt.Errorf("xfs inode %d: %w", ino.Number, err)
	}
	if raw[82] == 0 {
		return nil, nil
	}

	_, fork := forksOf(raw)
	x := &xattrReader{f: f, owner: ino.Number, fuel: fs.NewReadBudget(maxAttrBlocks)}
	var err error
	if fork.format == formatLocal {
		err = x.shortForm(fork.bytes)
	} else {
		err = x.tree(fork)
	}

	return x.found, err
}

// xattrReader collects the extended attributes of one inode.
type xattrReader struct {
	f     *FileSystem
	owner uint64
	fuel  *fs.ReadBudget
	runs  []fs.Run // of the attribute fork
	found []fs.Xattr
	bytes int
}

// shortForm reads attributes that are stored in the inode (struct xfs_attr_sf_hdr).
func (x *xattrReader) shortForm(b []byte) error {
	if len(b) < 4 {
		return fs.ErrDamaged
	}

	count := b[2]
	for b = b[4:]; count > 0; count-- {
		if len(b) < 3 || 3+int(b[0])+int(b[1]) > len(b) {
			return fs.ErrDamaged
		}
		name, value := int(b[0]), int(b[1])
		if err := x.add(b[2], b[3:][:name], b[3+name:][:value]); err != nil {
			return err
		}
		b = b[3+name+value:]
	}

	return nil
}

// tree reads attributes that are stored in blocks. The root is the first block of the fork.
func (x *xattrReader) tree(fork storedFork) error {
	mapped := fs.Inode{Type: fs.File}
	switch err := x.f.fork(&mapped, fork, x.fuel); {
	case err != nil:
		return err
	case mapped.Partial:
		return fs.ErrDamaged
	case len(mapped.Runs) == 0:
		return nil
	}
	x.runs = mapped.Runs
	return x.node(0, maxDepth)
}

// block reads block n of the attribute fork.
func (x *xattrReader) block(n int64) ([]byte, error) {
	b := make([]byte, x.f.block)
	covered, err := fs.ReadRuns(x.f.r, x.runs, b, n*x.f.block)
	if err != nil {
		return nil, fmt.Errorf("xfs attribute block %d of inode %d: %w", n, x.owner, err)
	}
	if !covered || !x.fuel.Use(1) {
		return nil, fs.ErrDamaged
	}
	return b, nil
}

// node reads the attributes in or below block n (struct xfs_da3_intnode, struct
// xfs_attr3_leafblock).
func (x *xattrReader) node(n int64, depth int) error {
	b, err := x.block(n)
	if err != nil {
		return err
	}

	info, nodeHeader, leafHeader := 12, 16, 32
	if x.f.v5 {
		info, nodeHeader, leafHeader = 56, 64, 80
	}

	magic, count := be16(b, 8), int(be16(b, info))
	switch {
	case (magic == attrLeaf4 || magic == attrLeaf5) && leafHeader+8*count <= len(b):
		for i := 0; i < count && err == nil; i++ {
			entry := b[leafHeader+8*i:]
			err = x.leafEntry(entry[6], b[min(int(be16(entry, 4)), len(b)):])
		}
	case (magic == attrNode4 || magic == attrNode5) && nodeHeader+8*count <= len(b) && depth > 0:
		for i := 0; i < count && err == nil; i++ {
			err = x.node(int64(be32(b, nodeHeader+8*i+4)), depth-1)
		}
	default:
		return fs.ErrDamaged
	}

	return err
}

// leafEntry reads the attribute at the start of b (struct xfs_attr_leaf_name_local or
// xfs_attr_leaf_name_remote).
func (x *xattrReader) leafEntry(flags byte, b []byte) error {
	switch {
	case flags&attrIncomplete != 0:
		return nil
	case flags&attrLocal != 0 && len(b) >= 3 && 3+int(b[2])+int(be16(b, 0)) <= len(b):
		name := int(b[2])
		return x.add(flags, b[3:][:name], b[3+name:][:be16(b, 0)])
	case flags&attrLocal == 0 && len(b) >= 9 && 9+int(b[8]) <= len(b) && be32(b, 4) <= fs.MaxXattrBytes:
		value, err := x.remoteValue(int64(be32(b, 0)), int(be32(b, 4)))
		if err != nil {
			return err
		}
		return x.add(flags, b[9:][:b[8]], value)
	}

	return fs.ErrDamaged
}

// remoteValue reads a value of size bytes that has its own blocks, starting at block n.
func (x *xattrReader) remoteValue(n int64, size int) (value []byte, err error) {
	for ; len(value) < size; n++ {
		b, err := x.block(n)
		if err != nil {
			return nil, err
		}
		b, ok := x.f.remotePayload(b, "XARM", x.owner)
		if !ok {
			return nil, fs.ErrDamaged
		}
		value = append(value, b...)
	}

	return value[:size], nil
}

// aclNames maps the attributes in which XFS stores ACLs to those in which Linux presents them.
var aclNames = map[string]string{"trusted.SGI_ACL_FILE": fs.AccessACL, "trusted.SGI_ACL_DEFAULT": fs.DefaultACL}

func (x *xattrReader) add(flags byte, name, value []byte) (err error) {
	a := fs.Xattr{Name: "user." + string(name), Value: value}
	switch {
	case flags&attrParent != 0:
		return nil
	case flags&attrTrusted != 0:
		a.Name = "trusted." + string(name)
	case flags&attrSecurity != 0:
		a.Name = "security." + string(name)
	}

	if x.bytes += len(a.Name) + len(value); x.bytes > fs.MaxXattrsBytes {
		return fs.ErrDamaged
	}

	if acl, ok := aclNames[a.Name]; ok {
		a.Name = acl
		a.Value, err = convertACL(value)
	}

	x.found = append(x.found, a)
	return err
}

// convertACL converts an ACL from its stored form (struct xfs_acl).
func convertACL(b []byte) ([]byte, error) {
	const entryBytes = 12
	if len(b) < 4 || int64(len(b)) != 4+entryBytes*int64(be32(b, 0)) {
		return nil, fs.ErrDamaged
	}
	var entries []fs.ACLEntry
	for b = b[4:]; len(b) > 0; b = b[entryBytes:] {
		entries = append(entries, fs.ACLEntry{Tag: uint16(be32(b, 0)), ID: be32(b, 4), Permissions: be16(b, 8)})
	}
	return fs.EncodeACL(entries), nil
}
