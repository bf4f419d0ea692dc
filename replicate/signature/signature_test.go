package signature

import (
	"bytes"
	"fmt"
	"math"
	"os"
	"strconv"
	"testing"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/rpc"
)

func sample() []byte {
	var b []byte
	for i := 0; len(b) < leaf.BlockSize; i++ {
		b = strconv.AppendInt(b, int64(i), 10)
	}
	return b[:leaf.BlockSize]
}

// Gateways and nodes of different releases must compute the same hashes.
func TestSpecifiedExample(t *testing.T) {
	spec, err := os.ReadFile("../../docs/dev/formats/local-copy.md")
	s := Of(sample(), 1)
	if want := fmt.Sprintf("%x", s[:8]); err != nil || !bytes.Contains(spec, []byte(want)) || !s.Compressible() {
		t.Errorf("the specification lacks the example %s: %v", want, err)
	}
}

func TestFinder(t *testing.T) {
	s := Of(sample(), 1)
	f := NewFinder([]uint64{s.Grain(0), s.Grain(1), s.Grain(15)}, 1)
	f.Search(sample()[3:], 1000)
	if a, b, c := f.Offset(s.Grain(0)), f.Offset(s.Grain(1)), f.Offset(s.Grain(15)); a != -1 || b != 997+grain || c != 997+15*grain {
		t.Errorf("the grains were found at %d, %d and %d", a, b, c)
	}
}

func FuzzRuns(f *testing.F) {
	f.Add(uint64(1), uint64(2), uint64(0), uint64(256), int64(1<<30))
	f.Add(uint64(1), uint64(2), uint64(math.MaxUint64), uint64(1), int64(math.MaxInt64))
	f.Add(uint64(0), uint64(1), uint64(0), uint64(1), int64(512))
	f.Fuzz(func(t *testing.T, a, b, c, d uint64, size int64) {
		runs, ok := parseRuns(&rpc.SignBlocksRequest{Runs: []uint64{a, b, c, d}, Size: size})
		if ok && (runs[1].First < runs[0].End() || (runs[1].End()-1)*leaf.BlockSize >= uint64(size) || b+d > BlocksMax) {
			t.Errorf("accepted %v for %d bytes", runs, size)
		}
	})
}
