package protectservice

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
)

func TestFirstCopyCountsWhatHasCrossed(t *testing.T) {
	cases{
		"reading alone is no progress": func(r *rig) {
			r.must(r.protect(false))
			round := r.written("a", 1)
			data := r.describe().Round.Written
			expect := func(total, left int64) {
				r.t.Helper()
				time.Sleep(recountAfter)
				p := r.describe()
				want := api.FirstSync{TotalBytes: total, LeftBytes: left, BytesPerSecond: 100, SecondsLeft: float64(left) / 100}
				r.expect(p.FirstCopy != nil && *p.FirstCopy == want, fmt.Sprintf("%+v, want %+v", p.FirstCopy, want))
			}

			r.mu.Lock()
			r.report = api.ProtectorReport{Round: round.ID, Done: 1, Total: 2}
			r.mu.Unlock()
			expect(2*data, 2*data)
			r.firstCopy.allocated.Store(7 * data)
			expect(8*data, 8*data)
			r.firstCopy.allocated.Store(data / 2) // a backing image has the rest
			r.fake.crossed.Store(data / 4)
			expect(2*data, 2*data-data/4)

			r.sealed(round, api.RoundSeal{})
			expect(data, data-data/4)
			r.expect(strings.HasPrefix(r.describe().StateText(), "first copy, 25 %"), r.describe().StateText())

			r.commit()
			r.expect(r.describe().FirstCopy == nil, "the first copy has not ended")
		},
	}.run(t, newRig)
}
