package render

import (
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/cmd/weir/internal/output"
)

func TestRevertPreviewBeginsWithTheSelectedPoint(t *testing.T) {
	asked := time.Unix(1000, 0)
	selected := asked.Add(-time.Second)
	preview := api.Revert{DryRun: true, To: api.Snapshot{
		Time:     asked.Add(6 * time.Second),
		Journal:  &api.JournalPoint{Time: selected},
		Coverage: &api.Coverage{Asked: asked, Point: selected, State: api.CoverageComplete},
	}}

	var out strings.Builder
	request := api.RevertRequest{Point: "14:00", Time: asked}
	err := output.Text(&out, func(p *output.Printer) { Revert(p, request, preview, asked, nil) })

	first, _, _ := strings.Cut(out.String(), "\n")
	if err != nil || !strings.HasSuffix(first, "1s ago, 1s before the requested time; nothing changed until then") {
		t.Errorf("the preview begins with %q: %v", first, err)
	}
}
