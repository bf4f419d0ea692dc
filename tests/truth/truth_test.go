package truth

import (
	"context"
	"os"
	"testing"
	"time"

	"github.com/weirstor/weir/tests/testenv"
)

// TestTruth requires at least 95 % of the changed bytes to get the right class, overall and for
// each workload.
//
//weir:heavy
func TestTruth(t *testing.T) {
	for kind, fs := range kinds {
		t.Run(kind, func(t *testing.T) {
			needed(t, fs.make[0], "filefrag", "fstrim")
			ctx, cancel := context.WithTimeout(t.Context(), 4*time.Minute)
			defer cancel()

			r, err := Measure(ctx, kind, t.TempDir(), 1)
			if err != nil {
				t.Fatal(err)
			}

			t.Logf("\n%s", r.Table())
			m := r.Matrix()
			if got := m.Right(); got < 0.95 {
				t.Errorf("%.2f %% of the changed bytes have the right class", 100*got)
			}

			for i := range r.Rows {
				if x := &r.Rows[i]; x.Right() < 0.95 || sum(x.As) == 0 {
					t.Errorf("%s: %.1f %% of %d bytes have the right class", x.Name, 100*x.Right(), sum(x.As))
				}
			}
		})
	}
}

// needed checks the prerequisites for creating an image with the tools and mounting it.
func needed(t *testing.T, tools ...string) {
	testenv.NeedRoot(t, "mount file systems")
	testenv.Need(t, tools...)
	if _, err := os.Stat("/dev/loop-control"); err != nil {
		testenv.Missing(t, "needs loop devices")
	}
}
