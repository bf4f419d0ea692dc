package intercept

import (
	"math/rand/v2"
	"testing"
)

// The estimate of the backlog leaves out zeroes and overwritten data, and survives a restart.
func TestExpectedBytes(t *testing.T) {
	const n = 128 << 10
	g, dir := create(t, testOptions())
	v, random := mustCreateVolume(t, g, "v", mib), make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{}).Read(random) // never fails
	mustWrite(t, v, 0, random)
	once := g.Pending().Expected

	for range 2 {
		mustWrite(t, v, 0, random)
	}

	mustWrite(t, v, n, make([]byte, n))
	seal(t, g, "")
	before := g.Pending().Expected
	g = reopen(t, g, dir, testOptions())
	defer closeGroup(t, g)

	if after := g.Pending().Expected; once == 0 || before != once || after != before {
		t.Errorf("%d bytes are expected after one write, %d after all, and %d after a restart", once, before, after)
	}
}
