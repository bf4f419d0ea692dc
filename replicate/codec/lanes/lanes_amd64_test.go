package lanes

import "testing"

// TestWithoutAVX2 checks the pure Go code against the reference implementations.
func TestWithoutAVX2(t *testing.T) {
	was := avx2
	defer func() { avx2 = was }()
	avx2 = false
	TestDefinitions(t)
}
