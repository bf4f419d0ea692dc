//weir:race-soak-only
package demo

import (
	"bytes"
	"context"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/weirstor/weir/admin/classes"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func TestDemo(t *testing.T) {
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()

	var out bytes.Buffer
	r, err := Run(ctx, Options{Rounds: 2, Out: &out})
	if err != nil {
		t.Fatalf("%v\n%s", err, &out)
	}
	if !r.Equal || !r.Undone || len(r.Steps) != 12 || r.WireBytes == 0 || r.WireBytes >= r.HostBytes || len(r.Chunks) == 0 {
		t.Errorf("report %+v", r)
	}

	for _, row := range classes.OfChunks(r.Chunks) {
		if row.Changed < 50_000 || strings.Count(out.String(), "\n"+row.Name) != 1 {
			t.Errorf("the class is not exercised, or has not one row: %+v\n%s", row, &out)
		}
	}

	for _, want := range []string{"equal: state hash", "small updates", "page http://", "byte by byte", "assembled from the journal", "the file is back"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("nothing is said of %q:\n%s", want, &out)
		}
	}
}
