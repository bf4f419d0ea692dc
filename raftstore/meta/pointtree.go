package meta

import "github.com/tidwall/btree"

// pointTree is an ordered set of points with the methods of btree.BTreeG.
//
// It is an interface to keep the build fast. The compiler instantiates all methods of a generic
// type again in each package that can reach the type through a field, and most of Weir's packages
// can reach Points.
type pointTree interface {
	Len() int
	Max() (packedPoint, bool)
	Get(key packedPoint) (packedPoint, bool)
	GetAt(index int) (packedPoint, bool)
	Items() []packedPoint
	Set(p packedPoint) (packedPoint, bool)
	Delete(key packedPoint) (packedPoint, bool)
	Scan(each func(packedPoint) bool)
	Reverse(each func(packedPoint) bool)
	Ascend(from packedPoint, each func(packedPoint) bool)
	Descend(from packedPoint, each func(packedPoint) bool)

	// clone returns a copy-on-write copy.
	clone() pointTree
}

type pointBTree struct{ *btree.BTreeG[packedPoint] }

// newPointTree returns an empty tree. Inlining it would show the generic type to the importers
// again.
//
//go:noinline
func newPointTree() pointTree {
	return pointBTree{btree.NewBTreeGOptions(packedLess, btree.Options{NoLocks: true})}
}

func (t pointBTree) clone() pointTree { return pointBTree{t.Copy()} }
