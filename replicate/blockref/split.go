package blockref

import (
	"fmt"
	"hash"

	"github.com/weirstor/weir/replicate/pack"
)

// Split removes the borrowed blocks from p and writes them to proof. It returns the remaining bytes
// as literals, and the parts that tell Join how to reassemble the pack.
func Split(p pack.Pack, proof hash.Hash) (literals []byte, parts []uint64) {
	at := 0
	for _, l := range p.Lent {
		n := l.Blocks * pack.DedupBlockBytes
		literals = append(literals, p.Bytes[at:l.At]...)
		parts = append(parts, uint64(l.At-at), uint64(l.Blocks), uint64(l.From.Volume), l.From.Number, l.From.Block)
		proof.Write(p.Bytes[l.At : l.At+n])
		at = l.At + n
	}
	return append(literals, p.Bytes[at:]...), parts
}

// Join reassembles a pack of size bytes from the output of Split. It calls read to fill b with the
// blocks that start at a location, and writes those blocks to proof. An error from read stops it.
func Join(size int, literals []byte, parts []uint64, proof hash.Hash, read func(from pack.Location, b []byte) error) ([]byte, error) {
	if size < 0 || size > pack.MaxBytes || len(parts)%runNumbers != 0 {
		return nil, fmt.Errorf("%w: pack of %d bytes in %d numbers", ErrBad, size, len(parts))
	}
	if err := check(size, literals, parts); err != nil {
		return nil, err
	}

	out := make([]byte, 0, size)
	for ; len(parts) > 0; parts = parts[runNumbers:] {
		r, err := parse(parts, size)
		if err != nil {
			return nil, err
		}

		out = append(out, literals[:r.before]...)
		literals = literals[r.before:]
		b := out[len(out) : len(out)+r.blocks*pack.DedupBlockBytes]
		if err := read(r.from, b); err != nil {
			return nil, err
		}

		proof.Write(b)
		out = out[:len(out)+len(b)]
	}

	return append(out, literals...), nil
}

// check verifies, before any block is read, that literals and parts add up to size bytes.
func check(size int, literals []byte, parts []uint64) error {
	before, blocks := 0, 0
	for p := parts; len(p) > 0; p = p[runNumbers:] {
		r, err := parse(p, size)
		if err != nil {
			return err
		}
		before, blocks = before+r.before, blocks+r.blocks
		if before > len(literals) || blocks > size/pack.DedupBlockBytes {
			return fmt.Errorf("%w: parts of a pack of %d bytes beyond %d bytes of literals", ErrBad, size, len(literals))
		}
	}

	if got := len(literals) + blocks*pack.DedupBlockBytes; got != size {
		return fmt.Errorf("%w: the parts come to %d bytes, want %d", ErrBad, got, size)
	}
	return nil
}
