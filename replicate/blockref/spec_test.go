package blockref

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

// TestSpecification checks the table of constants in docs/dev/formats/lending.md against the code.
func TestSpecification(t *testing.T) {
	b, err := os.ReadFile("../../docs/dev/formats/lending.md")
	if err != nil {
		t.Fatal(err)
	}

	for name, value := range map[string]int{
		"LeavesMax":      LeavesMax,
		"ChallengeBytes": ChallengeBytes,
		"ProofBytes":     ProofBytes,
		"runNumbers":     runNumbers,
	} {
		if row := fmt.Sprintf("| `%s` | %d |", name, value); !strings.Contains(string(b), row) {
			t.Errorf("no row %q", row)
		}
	}

	if !strings.Contains(string(b), "`"+proofPrefix+"`") {
		t.Errorf("the prefix %q is not told", proofPrefix)
	}
}
