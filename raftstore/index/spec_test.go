package index

import (
	"maps"
	"os"
	"regexp"
	"strconv"
	"testing"
)

// TestSpecification compares the constants of docs/dev/formats/store.md with the code.
func TestSpecification(t *testing.T) {
	text, err := os.ReadFile("../../docs/dev/formats/store.md")
	if err != nil {
		t.Fatal(err)
	}

	got := map[string]int64{}
	for _, m := range regexp.MustCompile("(?m)^\\| `index\\.(\\w+)` \\| (\\d+) \\|$").FindAllSubmatch(text, -1) {
		if got[string(m[1])], err = strconv.ParseInt(string(m[2]), 10, 64); err != nil {
			t.Fatal(err)
		}
	}

	want := map[string]int64{
		"FormatVersion":     FormatVersion,
		"pebbleFormat":      int64(pebbleFormat),
		"slotVersionDeltas": slotVersionDeltas,
		"slotVersion":       slotVersion,
		"pointVersion":      pointVersion,
		"slotPrefixBytes":   slotPrefixBytes,
		"slotKeyBytes":      slotKeyBytes,
		"pointFixed":        pointFixed,
		"VolumesMax":        VolumesMax,
		"changedPartMax":    changedPartMax,
		"hintSample":        hintSample,

		"pointVersionReferences": pointVersionReferences,
	}

	if !maps.Equal(got, want) {
		t.Errorf("the specification says %v, the code %v", got, want)
	}
}
