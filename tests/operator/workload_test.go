package operator

import (
	"bytes"
	"context"
	"encoding/binary"
	"math"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"github.com/weirstor/weir/intercept/leaf/leaftest"
	nbd "github.com/weirstor/weir/target/nbd/client"
)

const (
	blockBytes   = 4096
	volumeBlocks = 8 // of a new volume
)

// stamp identifies a write. A third of the blocks hold their stamp, repeated. The others are built
// from their stamps so that all have one XXH3, if the stamp has at most 32 bits. Zero is a block that
// was never written.
type stamp uint64

// torn stands for a block that holds no single stamp.
const torn = stamp(math.MaxUint64)

// content is the stamp of each block of a volume.
type content []stamp

func (s stamp) block() []byte {
	if s%3 != 0 && s <= math.MaxUint32 {
		return leaftest.CollidingBlock(uint32(s))
	}
	return bytes.Repeat(binary.LittleEndian.AppendUint64(nil, uint64(s)), blockBytes/8)
}

func contentOf(b []byte) (c content) {
	for block := range slices.Chunk(b, blockBytes) {
		s := stamp(binary.LittleEndian.Uint64(block))
		if n, colliding := leaftest.CollidingNumber(block); colliding {
			s = stamp(n)
		}
		if !bytes.Equal(block, s.block()) {
			s = torn
		}
		c = append(c, s)
	}
	return c
}

func readImage(path string) (content, error) {
	b, err := os.ReadFile(path)
	return contentOf(b), err
}

func writeImage(path string, c content) error {
	var b []byte
	for _, s := range c {
		b = append(b, s.block()...)
	}
	return os.WriteFile(path, b, 0o600)
}

// grownFrom reports whether c equals old, except for zeroes beyond the end of old.
func (c content) grownFrom(old content) bool { return len(c) >= len(old) && exactly(old).allows(c) }

// choices is the set of stamps that each block may hold. A block that has none must be zero.
type choices map[int][]stamp

func exactly(c content) choices {
	out := choices{}
	out.add(c)
	return out
}

func (x choices) add(c content) {
	for block, s := range c {
		x.addBlock(block, s)
	}
}

func (x choices) addBlock(block int, s stamp) {
	if !slices.Contains(x[block], s) {
		x[block] = append(x[block], s)
	}
}

func (x choices) allows(c content) bool {
	for block, s := range c {
		if !slices.Contains(x[block], s) && (s != 0 || len(x[block]) > 0) {
			return false
		}
	}
	return true
}

// host writes to one volume, one block at a time. It is not safe for concurrent use.
type host struct {
	conn    *nbd.Client
	stamps  *atomic.Uint64 // the latest stamp of all hosts
	blocks  int
	volume  choices // what the volume may hold: the acknowledged writes, and one that has failed
	written choices // every write that was sent
	failed  choices // the writes that have failed
}

// write writes the next stamp, and reports whether the write was acknowledged.
func (h *host) write() bool {
	s := stamp(h.stamps.Add(1))
	block := int(s) % h.blocks
	h.written.addBlock(block, s)
	if h.conn.WriteAt(s.block(), int64(block)*blockBytes, false) != nil {
		h.volume.addBlock(block, s)
		h.failed.addBlock(block, s)
		return false
	}
	h.volume[block] = []stamp{s}
	return true
}

// run writes until a write fails or ctx ends.
func (h *host) run(ctx context.Context) {
	for pause := time.Millisecond; h.write(); pause = min(2*pause, 100*time.Millisecond) {
		select {
		case <-ctx.Done():
			return
		case <-time.After(pause):
		}
	}
}
