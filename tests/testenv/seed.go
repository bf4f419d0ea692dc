package testenv

import (
	"cmp"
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

// LeafKeyVariable names the environment variable from which a daemon takes the leaf key of a
// cluster that has none yet.
const LeafKeyVariable = "WEIR_TEST_LEAF_KEY"

var seeds = struct {
	sync.Mutex
	fallback uint64         // the seed of the run if SeedVariable is not set
	calls    map[string]int // by test name
	keys     map[string]int // calls of LeafKey, by name
}{
	fallback: rand.Uint64(),
	calls:    map[string]int{},
	keys:     map[string]int{},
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

// LeafKey returns a leaf key in hexadecimal, a different one at each call. The keys depend only on
// the seed of the run and on name, which is that of a test or a daemon.
func LeafKey(name string) string {
	seeds.Lock()
	defer seeds.Unlock()

	run := cmp.Or(os.Getenv(SeedVariable), fmt.Sprint(seeds.fallback))
	seeds.keys[name]++
	return fmt.Sprintf("%x", sha256.Sum256(fmt.Appendf(nil, "leaf key %s %s %d", run, name, seeds.keys[name])))
}

func deriveSeed(run uint64, test string, call int) uint64 {
	sum := sha256.Sum256(fmt.Appendf(nil, "%d %s %d", run, test, call))
	return binary.LittleEndian.Uint64(sum[:])
}
