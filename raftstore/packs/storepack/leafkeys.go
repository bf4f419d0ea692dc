package storepack

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/weirstor/weir/intercept/leaf"
)

// LeafKeys is the set of keys with which the leaves on a node may have been computed. A frame does
// not name the function of its leaves, so checks for damage accept any of them. The set only grows.
// A nil LeafKeys is empty. It is safe for concurrent use.
type LeafKeys struct {
	// Cluster returns the cluster's key, or the zero Key. It may be nil.
	Cluster func() leaf.Key

	adding sync.Mutex
	known  atomic.Pointer[leaf.Keys]
}

// All returns the keys that were added. The caller must not modify them.
func (k *LeafKeys) All() leaf.Keys {
	if k == nil || k.known.Load() == nil {
		return nil
	}
	return *k.known.Load()
}

// Add adds a key, unless it is zero.
func (k *LeafKeys) Add(key leaf.Key) {
	k.adding.Lock()
	defer k.adding.Unlock()

	if all := k.All(); !key.IsZero() && !slices.Contains(all, key) {
		k.known.Store(new(append(slices.Clone(all), key)))
	}
}

// Verify is leaf.Keys.Verify for these keys and the cluster's.
func (k *LeafKeys) Verify(b []byte, l leaf.Leaf) bool {
	if k.All().Verify(b, l) {
		return true
	}
	if k == nil || k.Cluster == nil {
		return false
	}

	// A bulk pack, or another node's object, can arrive before the first point that has the key.
	k.Add(k.Cluster())
	return k.All().Verify(b, l)
}
