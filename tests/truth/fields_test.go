//weir:race-soak-only
package truth

import (
	"context"
	"testing"
	"time"

	"github.com/weirstor/weir/tests/testenv"
)

// tens is the limit in bytes for the cost of a single metadata change.
const tens = 100

// TestFields limits the cost of metadata changes, with a margin for inodes that a slow machine
// writes back in between.
//
//weir:extra
func TestFields(t *testing.T) {
	most := map[string][2]int64{"ext4": {1500, 30}, "xfs": {2500, 40}} // one file; each of many
	of := map[string][]Field{}
	for _, kind := range []string{"ext4", "xfs"} {
		needed(t, kinds[kind].make[0])
		ctx, cancel := context.WithTimeout(t.Context(), 4*time.Minute)
		defer cancel()

		got, err := Fields(ctx, kind, t.TempDir())
		if err != nil {
			t.Fatal(err)
		}

		of[kind] = got
		testenv.Progress(t, "%s is measured", kind)
		if once := min(got[0].Wire, got[3].Wire); once >= tens {
			t.Errorf("%s: %d and %d bytes for a chmod, less than %d wanted once", kind, got[0].Wire, got[3].Wire, tens)
		}

		for _, f := range got {
			limit := most[kind][0]
			if f.Files > 1 {
				limit += most[kind][1] * int64(f.Files)
			}
			if f.Wire > limit || f.Wire == 0 {
				t.Errorf("%s: %s: %d bytes, at most %d wanted", kind, f.Name, f.Wire, limit)
			}
		}
	}

	t.Logf("\n%s", FieldTable([]string{"ext4", "xfs"}, of))
}
