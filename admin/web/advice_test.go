package web

import (
	"slices"
	"testing"

	"github.com/weirstor/weir/admin/api"
)

// Each block of commands gets one Copy button. On an appliance, a command with a note of its own
// is a block of its own.
func TestAdviceBlocks(t *testing.T) {
	advice := api.Steps(api.Step("first", "# a comment", "umount /mnt/web", "weir events"), api.Step("then", "sync"))
	texts := func(blocks []api.AdviceLine) (texts []string) {
		for _, block := range blocks {
			texts = append(texts, block.Text)
		}
		return texts
	}

	want := []string{"first:", "# a comment\numount /mnt/web\nweir events", "then:", "sync"}
	if got := texts(adviceBlocks(advice)); !slices.Equal(got, want) {
		t.Errorf("the blocks are %q, want %q", got, want)
	}

	want = []string{"first:", "# a comment\numount /mnt/web", "weir events", "then:", "sync"}
	if got := texts(applianceAdviceBlocks(advice)); !slices.Equal(got, want) {
		t.Errorf("on an appliance, the blocks are %q, want %q", got, want)
	}
}
