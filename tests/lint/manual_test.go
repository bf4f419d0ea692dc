package lint

import (
	"bytes"
	"path"
	"testing"
)

// manualWordsMax limits the operator's manual. Words are counted as wc -w counts them.
const manualWordsMax = 110_000

func TestManualIsShort(t *testing.T) {
	words := 0
	for _, f := range tree(t) {
		if path.Ext(f.Path) == ".md" && under(f.Path, "docs") && !under(f.Path, "docs/dev") {
			words += len(bytes.Fields(f.Text))
		}
	}

	if words == 0 {
		t.Fatal("the operator's manual was not found")
	}
	if words > manualWordsMax {
		t.Errorf("the operator's manual has %d words, and the limit is %d; delete what is stated twice, "+
			"or what a command prints when it applies", words, manualWordsMax)
	}
}
