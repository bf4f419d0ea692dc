package system

import (
	"strings"
	"testing"
	"time"
)

// `weir demo` is the first thing that a newcomer runs.
func TestDemo(t *testing.T) {
	ctx := testContext(t, 2*time.Minute)
	out := run(t, ctx, weirBinary, "demo")
	for _, part := range []string{
		"1. Replicate", "MiB/s through NBD", "through iSCSI", "Large changes", "Metadata", "\ntotal ", "http://",
		"2. Go back", "has the file again", "3. Move", "released disk", "Passed: Weir replicated, went back and moved",
	} {
		if !strings.Contains(out, part) {
			t.Errorf("the demo's report does not mention %q:\n%s", part, out)
		}
	}
}
