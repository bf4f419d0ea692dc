package watch

import (
	"math/rand/v2"
	"sync"

	"github.com/zeebo/xxh3"
	"google.golang.org/protobuf/proto"

	"github.com/weirstor/weir/raftstore/meta"
)

// Editions remembers what each caller that watches a list was last told of it; rpc.StatusWatch is the other end. The zero value is
// ready, and safe for concurrent use.
type Editions[T any] struct {
	last sync.Map // edition by meta.Bearer
}

type edition struct {
	number uint64
	sums   map[string]uint64 // of the items, by key
}

// Next makes items the caller's next edition. If since was its last one, and had the same keys, only the items that have changed are
// to be sent, and changes is true.
func (e *Editions[T]) Next(who meta.Bearer, since uint64, items []T, of func(T) (key []byte, m proto.Message)) (send []T, number uint64, changes bool) {
	was, _ := e.last.Load(who)
	last, _ := was.(edition)
	now := edition{rand.Uint64() | 1, make(map[string]uint64, len(items))} // no other node, or run of this one, takes it for its own
	changes = since != 0 && since == last.number && len(items) == len(last.sums)
	var b []byte
	for _, item := range items {
		key, m := of(item)
		var err error
		b, err = proto.MarshalOptions{}.MarshalAppend(b[:0], m)
		sum := xxh3.Hash(b)
		before, known := last.sums[string(key)]
		if sum != before {
			send = append(send, item)
		}
		now.sums[string(key)], changes = sum, changes && known && err == nil
	}
	e.last.Store(who, now)
	if !changes {
		send = items
	}
	return send, now.number, changes
}
