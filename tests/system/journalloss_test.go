package system

import (
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/tests/testenv"
)

// The commands say which part of the journal they remove, and the loss is reported, also after a
// restart.
//
//weir:extra
func TestShortenedJournalIsReported(t *testing.T) {
	ctx := testContext(t, 3*time.Minute)
	d := start(t, ctx, upSpec(t, "--volume", "v:1M"))
	m := newJournalModel(t, ctx, d, d, make([]byte, 1<<20))
	restart := func() {
		m.must(d.Stop())
		d = start(t, ctx, d.Spec)
	}

	// After each restart, a part of the journal begins at the newest point.
	m.writeSeconds(d, 1)
	weir(t, ctx, d, "snapshot", "create", "v@base")
	for range 2 {
		restart()
		m.writeSeconds(d, 3)
	}

	awaitRetention(t, ctx, d, "v")
	wants(t, weir(t, ctx, d, "snapshot", "retention", "v", "--keep-journal", "0", "--dry-run"), "would remove the journal between")
	wants(t, declined(t, ctx, d, 2, "snapshot", "delete", "v@base"), "would remove the journal between", "add --yes")
	wants(t, weir(t, ctx, d, "snapshot", "delete", "v@base", "--yes"), "also removed the journal between")
	testenv.Until(t, "the event is logged", func() bool { return strings.Contains(logOf(t, d), "journal.shortened") })

	restart()
	testenv.Until(t, "the status has the loss", func() bool {
		return strings.Contains(weir(t, ctx, d, "status"), "the journal is shorter than its rule")
	})
	if shortened, err := d.Metric(ctx, "weir_journal_shortened", map[string]string{"group": "main"}); err != nil || shortened != 1 {
		t.Errorf("the metric is %v: %v", shortened, err)
	}

	wants(t, weir(t, ctx, d, "snapshot", "thin", "main", "--yes"), "removes the journal between")
	if preview := weir(t, ctx, d, "snapshot", "thin", "main", "--dry-run"); strings.Contains(preview, "journal") {
		t.Errorf("the journal still keeps points: %s", preview)
	}
}
