package raftstore

import (
	"maps"
	"math/rand/v2"
	"slices"
	"sync"

	"github.com/zeebo/xxh3"
	"google.golang.org/protobuf/proto"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/replicate/rpc"
)

// editions remembers which groups each caller that watches the status was last told of, and how they were. The zero value is ready, and
// safe for concurrent use.
type editions struct {
	last sync.Map // edition by meta.Bearer
}

type edition struct {
	number uint64
	sums   map[ident.GroupID]uint64
}

// next notes the sums of an answer, and returns its edition. before are the sums of the edition since, if that was the caller's last one
// and had the same groups; else it is nil.
func (e *editions) next(who meta.Bearer, since uint64, sums map[ident.GroupID]uint64) (number uint64, before map[ident.GroupID]uint64) {
	number = rand.Uint64() | 1 // so no other node, or run of this one, takes it for its own
	was, _ := e.last.Swap(who, edition{number, sums})
	if last, ok := was.(edition); ok && last.number == since && maps.EqualFunc(last.sums, sums, func(_, _ uint64) bool { return true }) {
		before = last.sums
	}
	return number, before
}

// changed takes the groups out of an answer that its caller knows as they are.
func (e *editions) changed(who meta.Bearer, since uint64, groups []describedGroup, r *rpc.StatusReply) (_ []describedGroup, err error) {
	sums := make(map[ident.GroupID]uint64, len(groups))
	var b []byte
	for _, g := range groups {
		if b, err = (proto.MarshalOptions{}).MarshalAppend(append(b[:0], g.head.Point.Digest[:]...), g.status); err != nil {
			return nil, err
		}
		sums[g.id] = xxh3.Hash(b)
	}
	number, before := e.next(who, since, sums)
	r.Edition, r.Changes = number, before != nil
	return slices.DeleteFunc(groups, func(g describedGroup) bool { return r.Changes && before[g.id] == sums[g.id] }), nil
}
