package testenv

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"sync"
	"testing"
)

// SeedVariable names the environment variable that holds the seed of a run. Without it, each
// process picks a new one.
const SeedVariable = "WEIR_SEED"

var seeds = struct {
	sync.Mutex
	fallback uint64         // the seed of the run if SeedVariable is not set
	calls    map[string]int // by test name
}{
	fallback: rand.Uint64(),
	calls:    map[string]int{},
}

// Seed returns a seed for the random choices of a test, a different one at each call. The values
// depend only on the seed of the run, which the first call logs, and on the test's name. A test
// therefore makes the same choices when it is repeated alone.
func Seed(t testing.TB) uint64 {
	t.Helper()
	seeds.Lock()
	defer seeds.Unlock()

	run := seeds.fallback
	if text := os.Getenv(SeedVariable); text != "" {
		var err error
		if run, err = strconv.ParseUint(text, 10, 64); err != nil {
			t.Fatalf("%s=%s is not an unsigned number", SeedVariable, text)
		}
	}

	call := seeds.calls[t.Name()]
	seeds.calls[t.Name()]++
	if call == 0 {
		t.Logf("%s=%d", SeedVariable, run)
	}
	return deriveSeed(run, t.Name(), call)
}

// Rand returns a generator that is seeded with the next result of Seed.
func Rand(t testing.TB) *rand.Rand {
	t.Helper()
	return rand.New(rand.NewPCG(Seed(t), 0))
}

func deriveSeed(run uint64, test string, call int) uint64 {
	sum := sha256.Sum256(fmt.Appendf(nil, "%d %s %d", run, test, call))
	return binary.LittleEndian.Uint64(sum[:])
}
