package lint

import (
	"runtime/debug"
	"testing"
)

func TestMain(m *testing.M) {
	debug.SetGCPercent(1000) // Nearly all allocations are syntax trees, which stay in use until a test ends.
	m.Run()
}
