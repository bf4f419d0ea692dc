package intercept

import (
	"slices"
	"testing"

	"github.com/weirstor/weir/intercept/ident"
)

// TestBulkStaysApart queues twelve 64 KiB epochs, with a threshold at which 128 KiB of large writes
// stay a separate epoch.
func TestBulkStaysApart(t *testing.T) {
	const step = 64 << 10
	for _, c := range []struct {
		name        string
		write, wrap int64 // size of a write, and the offset at which writes wrap to 0
		span        bool
		apart       bool
	}{
		{"large", step, mib, false, true},
		{"small", 4096, mib, false, false},
		{"large, written again", step, 4 * step, false, false},
		{"large, in a span", step, mib, true, false},
	} {
		opt := testOptions()
		opt.LogBudget = 16 * mib
		g, _ := create(t, opt)
		g.merger.bulkBytes = 2 * step

		v := mustCreateVolume(t, g, "v", mib)
		ends := []ident.Seq{seal(t, g, "")}
		for off := int64(0); off < 12*step; off += c.write {
			if mustWrite(t, v, off%c.wrap, fill(byte(1+off/step), int(c.write))); (off+c.write)%step == 0 {
				ends = append(ends, seal(t, g, ""))
			}
		}

		if c.span {
			g.SetSpan(Span{After: ends[0], End: ends[12]})
		}

		f, got := &follower{t: t, content: map[string][]byte{}}, []int{}
		for g.Ledger().Committed.End < ends[12] {
			e := next(t, g)
			f.take(e)
			commit(t, g, e)
			got = append(got, slices.Index(ends, e.End()))
		}

		if c.apart && len(got) < 4 || !c.apart && len(got) > 1 {
			t.Errorf("%s: epochs end after %v of 12", c.name, got)
		}

		same(t, c.name, f.content["v"], contentOf(t, v))
		closeGroup(t, g)
	}
}
