package migration

import (
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/replicate/stages"
)

// After an incompressible epoch on a link of 1 MB/s, a backlog takes 10 s to package, plus the time
// for its expected bytes.
func TestCommitForecastUsesExpectedBytes(t *testing.T) {
	var f forecast
	f.noteEpoch(stages.Epoch{
		HostBytes: 1e6,
		PackBytes: 1e6,
		Times:     stages.Times{stages.Link: time.Second, stages.Packaging: 10 * time.Millisecond},
	}, false)
	for expected, want := range map[int64]time.Duration{20e6: 30 * time.Second, 1e9: 1010 * time.Second} {
		if got := f.commit(api.MigrationLag{Bytes: 1e9, ExpectedBytes: expected}); !got.Known || got.Low > want || got.High < want {
			t.Errorf("%d expected bytes: %+v does not include %v", expected, got, want)
		}
	}
}
