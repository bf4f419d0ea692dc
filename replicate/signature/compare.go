package signature

import (
	"bytes"
	"encoding/binary"
	"fmt"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/codec"
	"github.com/weirstor/weir/replicate/rpc"
)

// twoStepsMin is the number of blocks from which a second call can save more bytes than it costs.
const twoStepsMin = 16

// Result relates an old block to the new block at the same address.
type Result struct {
	Compressible bool                // the result of codec.Compressible for the old block
	Equal        uint64              // the cells that are known to be equal, in the form of codec.Partial.Known
	Differing    GrainSet            // the grains that are known to differ
	Grains       [BlockGrains]uint64 // their old hashes, for a Finder
}

// Comparison compares the provider's blocks with new content.
type Comparison struct {
	New  codec.View
	Seed uint64
	// Ask adds the point and the volume to a request, and returns the hashes of the reply.
	Ask func(*rpc.SignBlocksRequest) ([]byte, error)
}

// Run returns a Result for each of at most BlocksMax ascending blocks. It makes at most two calls.
func (c Comparison) Run(blocks []int64) ([]Result, error) {
	outlines, err := c.Ask(&rpc.SignBlocksRequest{Runs: Runs(blocks), Outline: len(blocks) >= twoStepsMin})
	if err != nil {
		return nil, err
	}
	if len(outlines) != outlineBytes*len(blocks) {
		return c.compareWhole(blocks, outlines)
	}

	q, checks, size := &rpc.SignBlocksRequest{Runs: Runs(blocks)}, make([][]byte, len(blocks)), 0
	results, err := c.eachBlock(blocks, func(i int, r *Result, block []byte) {
		r.applyOutline(outlines[i*outlineBytes:], block, c.Seed)
		q.Differing = binary.LittleEndian.AppendUint16(q.Differing, uint16(r.Differing))
		checks[i] = appendChecks(nil, block, r.Differing, c.Seed)
		size += restBytes*r.Differing.count() + len(checks[i])
	})
	if err != nil {
		return nil, err
	}

	details, err := c.Ask(q)
	if err != nil {
		return nil, err
	}
	if len(details) != size {
		return nil, fmt.Errorf("%w: %d bytes of details for %d blocks, want %d", rpc.ErrDamaged, len(details), len(blocks), size)
	}

	for i := range results {
		details = results[i].applyDetail(details, checks[i])
	}

	return results, nil
}

// eachBlock lets visit fill a Result from the new content of each block.
func (c Comparison) eachBlock(blocks []int64, visit func(i int, r *Result, block []byte)) ([]Result, error) {
	results, block := make([]Result, len(blocks)), make([]byte, leaf.BlockSize)
	for i, number := range blocks {
		if err := c.New.ReadAt(block, number*leaf.BlockSize); err != nil {
			return nil, err
		}
		visit(i, &results[i], block)
	}
	return results, nil
}

func (c Comparison) compareWhole(blocks []int64, signatures []byte) ([]Result, error) {
	if len(signatures) != Bytes*len(blocks) {
		return nil, fmt.Errorf("%w: %d bytes of signatures for %d blocks", rpc.ErrDamaged, len(signatures), len(blocks))
	}

	return c.eachBlock(blocks, func(i int, r *Result, block []byte) {
		old := (*Signature)(signatures[i*Bytes:])
		for g := range BlockGrains {
			if r.Grains[g] = old.Grain(g); r.Grains[g] != grainHash(block, g, c.Seed) {
				r.Differing |= 1 << g
			}
		}
		r.Compressible, r.Equal = old.Compressible(), ^r.Differing.Cells()
	})
}

func (r *Result) applyOutline(outline, block []byte, seed uint64) {
	r.Compressible = outline[outlineBytes-1]&flagCompressible != 0
	for g := range BlockGrains {
		if short := binary.LittleEndian.Uint16(outline[g*shortBytes:]); short != shortHash(block, g, seed) {
			r.Grains[g], r.Differing = uint64(short), r.Differing|1<<g
		}
	}
}

// applyDetail consumes the first of details, and returns the others. checks is the result of
// appendChecks for the new block.
func (r *Result) applyDetail(details, checks []byte) []byte {
	for g := range r.Differing.All() {
		var rest [8]byte
		details = details[copy(rest[shortBytes:], details):]
		r.Grains[g] |= binary.LittleEndian.Uint64(rest[:])
	}

	nextEqual := func(n int) bool {
		equal := bytes.Equal(details[:n], checks[:n])
		details, checks = details[n:], checks[n:]
		return equal
	}

	if r.Differing != allGrains && nextEqual(checkBytes) { // short hashes alone prove nothing
		r.Equal = ^r.Differing.Cells()
	}

	for g := range refined(r.Differing).All() {
		for c := range grainCells {
			if nextEqual(cellHashBytes) {
				r.Equal |= 1 << (g*grainCells + c)
			}
		}
	}

	return details
}
