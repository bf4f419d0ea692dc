package main

import (
	"encoding/binary"
	"errors"

	"github.com/weirstor/weir/replicate/codec/tight"
	"github.com/weirstor/weir/replicate/pack"
)

// Kinds of run in the stream of a short pack (docs/dev/formats/pack.md, 2.10). The kind of a column
// is its index.
const (
	kindHead     = 9
	kindHeadSize = 10
	columns      = 8
)

var errHead = errors.New("the head of a short pack is damaged")

// runsOf returns the runs of a short pack in order, or nil if p is not a short pack.
func runsOf(p []byte) (runs []run, err error) {
	if !pack.IsShort(p) {
		return nil, nil
	}

	raw, n := binary.Uvarint(p[pack.ShortHeadBytes:])
	r := tight.NewReader(p[pack.ShortHeadBytes+n+int(raw):])
	read := func(kind uint8, n uint64) []byte {
		b := make([]byte, n)
		err = errors.Join(err, r.Read(int(kind), b))
		runs = append(runs, run{kind, string(b)})
		return b
	}

	head := read(kindHead, uint64(read(kindHeadSize, 1)[0]))
	next := func() (v uint64) {
		v, n := binary.Uvarint(head)
		if n <= 0 || v > tight.BytesMax {
			err, n, v = errors.Join(err, errHead), len(head), 0
		}
		head = head[n:]
		return v
	}

	for volumes := next(); volumes > 0 && err == nil; volumes-- {
		next()
	}

	next() // segments
	for k := range uint8(columns) {
		read(k, next())
	}

	return runs, errors.Join(err, r.Close())
}
