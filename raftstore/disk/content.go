package disk

import (
	"context"
	"errors"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/target"
)

// ErrGone says that the node does not store a point any more.
var ErrGone = errors.New("point is not stored any more")

// Content is a volume at one point. Safe for concurrent use.
type Content interface {
	Point() ident.Point
	Number() uint64
	Size() int64 // bytes
	State() leaf.State

	// ReadAt fills p with the content at off; beyond Size it reads as zeroes.
	ReadAt(p []byte, off int64) error

	// Blocks sets out[i] to leaf and class of block first+i; beyond Size they are zero.
	Blocks(first uint64, out []BlockInfo) error
}

// BlockInfo is what is known of one block at a point.
type BlockInfo struct {
	Leaf  leaf.Leaf
	Class classify.Class // of the change that brought it
}

// Volume is the history of one volume, as far as its node stores it.
type Volume interface {
	// Newest returns the newest point of the volume and keeps it, and the points with the given numbers, from being
	// forgotten until the next call. It returns nil, nil when the volume is not part of the newest point.
	Newest(needs ...uint64) (Content, error)

	// At returns a point, or ErrGone.
	At(p ident.Point) (Content, error)

	// Changed calls f with runs of blocks, ascending, outside of which from and to are equal. With from nil they are
	// compared with zeroes.
	Changed(from, to Content, f func(first, count uint64) error) error
}

// Backing is what a disk is kept in. One goroutine uses it at a time; Close of an export may be called meanwhile too.
type Backing interface {
	ReadAt(p []byte, off int64) error  // fills p; beyond the end it reads as zeroes
	WriteAt(p []byte, off int64) error // if it fails, a later WriteAt or Sync may be the one that says so
	Zero(off, n int64) error           // makes the range read as zeroes
	Sync() error                       // everything written is on stable storage on return
	Close() error                      // a call that waits for a server ends with an error

	// Grow makes room for size bytes; the bytes that come into being read as zeroes, unless Grow found them there.
	Grow(size int64) error

	// Size is the size in bytes.
	Size() (int64, error)

	// Data calls f with the parts of r, ascending, that may have anything but zeroes, until f returns an error.
	Data(r target.Range, f func(target.Range) error) error
}

// movable is a Backing that can tell whether its place has something else by now, or nothing: whoever took it away may use it.
type movable interface{ moved() bool }

// OpenBackingFunc opens what a Spec names, for this process alone: ErrBusy when another one has it. A file that is not there is made
// only when the disk is new, and created says so; for one that has shown a point it is ErrNoFile. The end of ctx ends the call.
type OpenBackingFunc func(ctx context.Context, s Spec, isNew bool) (b Backing, created bool, err error)
