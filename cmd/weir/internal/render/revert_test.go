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

// The preview must not say that nothing differs while a wipe of the volume is still unsent.
func TestRevertPreviewNamesUnsentWrites(t *testing.T) {
	for backlog, want := range map[api.RevertBacklog]string{
		{}:               "web: 0 B differ\n",
		{Bytes: 128}:     "web: 0 B differ, plus whatever the unsent writes have changed\n",
		{Overflow: true}: "web: 0 B differ, plus whatever the unsent writes have changed\n",
	} {
		preview := api.Revert{DryRun: true, Volumes: []api.RevertVolume{{Name: "web"}}, Backlog: &backlog}

		var out strings.Builder
		err := output.Text(&out, func(p *output.Printer) { Revert(p, api.RevertRequest{}, preview, time.Now(), nil) })
		if err != nil || !strings.Contains(out.String(), want) {
			t.Errorf("%+v: the preview lacks %q: %v\n%s", backlog, want, err, &out)
		}
	}
}
