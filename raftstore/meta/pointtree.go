package meta

import (
	"iter"

	"github.com/tidwall/btree/v2"
)

// pointTree is an ordered set of points with the methods of btree.Table.
//
// It is an interface to keep the build fast. The compiler instantiates all methods of a generic
// type again in each package that can reach the type through a field, and most of Weir's packages
// can reach Points.
type pointTree interface {
	Len() int
	Back() (packedPoint, bool)
	Lookup(key packedPoint) (packedPoint, bool)
	LookupAt(index int) (packedPoint, bool)
	Set(p packedPoint) (packedPoint, bool)
	Delete(key packedPoint) (packedPoint, bool)
	SeekNext(key packedPoint) (packedPoint, bool)
	All() iter.Seq[packedPoint]
	Backward() iter.Seq[packedPoint]
	Descend(from packedPoint) iter.Seq[packedPoint]

	// clone returns a copy-on-write copy.
	clone() pointTree
}

type pointBTree struct{ *btree.Table[packedPoint] }

// newPointTree returns an empty tree. Inlining it would show the generic type to the importers
// again.
//
//go:noinline
func newPointTree() pointTree {
	return pointBTree{btree.NewTableOptions(btree.TableOptions[packedPoint]{Less: packedLess})}
}

func (t pointBTree) clone() pointTree { return pointBTree{t.Clone()} }
