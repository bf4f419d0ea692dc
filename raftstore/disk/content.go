package disk

import (
	"context"
	"errors"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/target"
)

// ErrPointDeleted means that the node no longer stores a point.
var ErrPointDeleted = errors.New("point is no longer stored")

// ErrLost means that no reachable copy of a block is good.
var ErrLost = errors.New("no good copy is reachable")

// Content is a volume at one point. Safe for concurrent use.
type Content interface {
	Point() ident.Point
	Number() uint64
	Size() int64 // bytes
	State() leaf.State
	Scheme() leaf.Scheme // of State, and of the leaves that Blocks returns

	// ReadAt fills p with the content at off. Bytes beyond Size read as zeroes. It returns ErrLost
	// if a block is lost.
	ReadAt(p []byte, off int64) error

	// Blocks sets out[i] to the description of block first+i. Blocks beyond Size yield the zero
	// BlockInfo.
	Blocks(first uint64, out []BlockInfo) error
}

// BlockInfo describes one block at a point.
type BlockInfo struct {
	Leaf  leaf.Leaf
	Class classify.Class // class of the change that wrote the block

	// Stored is the block's place in the store. Different blocks can have the same leaf, so two
	// points are known to share a block only if this is equal too.
	Stored index.Loc
}

// sameAs reports whether two points are known to have the same content in a block.
func (b BlockInfo) sameAs(other BlockInfo) bool {
	return b.Leaf == other.Leaf && b.Stored == other.Stored
}

// Volume is the history of one volume, as far as its node stores it.
type Volume interface {
	// Newest returns the newest point of the volume. It protects that point, and the points with
	// the given numbers, from deletion until the next call. It returns nil, nil if the volume is
	// not part of the newest point.
	Newest(needs ...uint64) (Content, error)

	// At returns a point, or ErrPointDeleted.
	At(p ident.Point) (Content, error)

	// Changed calls f, in ascending order, with runs of blocks that cover all differences between
	// from and to, including those of the leaves alone. A nil from stands for a volume of zeroes.
	Changed(from, to Content, f func(first, count uint64) error) error
}

// Backing is the storage behind a disk: a file, a device or an NBD export. Only one goroutine may
// use it at a time, except that ReadAt and Close may be called concurrently on an export.
type Backing interface {
	ReadAt(p []byte, off int64) error  // fills p; bytes beyond the end read as zeroes
	WriteAt(p []byte, off int64) error // a failure may be reported only by a later WriteAt or Sync
	Zero(off, n int64) error           // makes the range read as zeroes
	Sync() error                       // everything written is on stable storage on return
	Close() error                      // makes a call that is waiting for a server return an error

	// Grow ensures that the backing has at least size bytes. Bytes that it adds read as zeroes.
	// Existing bytes are unchanged.
	Grow(size int64) error

	// Size is the size in bytes.
	Size() (int64, error)

	// Data calls f, in ascending order, with the parts of r that may contain nonzero bytes. It
	// stops if f returns an error.
	Data(r target.Range, f func(target.Range) error) error
}

// movable is a Backing that can detect that its path was removed or now names another file. Whoever
// moved the original file may be using it.
type movable interface{ moved() bool }

// OpenBackingFunc opens the backing that a Spec names, for exclusive use. It returns ErrBusy if
// another process is using it. A missing file is created only if isNew is set, and created then
// reports that. For a disk that has already held a point, a missing file is ErrNoFile. Canceling
// ctx aborts the call.
type OpenBackingFunc func(ctx context.Context, s Spec, isNew bool) (b Backing, created bool, err error)
