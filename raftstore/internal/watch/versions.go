package watch

import (
	"math/rand/v2"
	"sync"

	"github.com/zeebo/xxh3"
	"google.golang.org/protobuf/proto"

	"github.com/weirstor/weir/raftstore/meta"
)

// Versions remembers the version of a list that each watching caller last received. rpc.StatusWatch
// is the client side. The zero value is ready and safe for concurrent use.
type Versions[T any] struct {
	last sync.Map // edition by meta.Subject
}

type edition struct {
	number uint64
	sums   map[string]uint64 // of the items, by key
}

// Next records items as the caller's next edition. If since is the caller's last edition and the
// keys are the same, send has only the changed items and changes is true. Otherwise send has all
// items. of returns an item's key and content.
func (e *Versions[T]) Next(who meta.Subject, since uint64, items []T, of func(T) (key []byte, m proto.Message)) (send []T, number uint64, changes bool) {
	was, _ := e.last.Load(who)
	last, _ := was.(edition)
	now := edition{rand.Uint64() | 1, make(map[string]uint64, len(items))} // random, so that no other node or process accepts it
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
