package storepack

import (
	"maps"
	"os"
	"regexp"
	"strconv"
	"testing"
)

// TestSpecification compares the constants of docs/dev/formats/store.md with the code.
func TestSpecification(t *testing.T) {
	text, err := os.ReadFile("../../../docs/dev/formats/store.md")
	if err != nil {
		t.Fatal(err)
	}

	got := map[string]int64{}
	for _, m := range regexp.MustCompile("(?m)^\\| `storepack\\.(\\w+)` \\| (\\d+) \\|$").FindAllSubmatch(text, -1) {
		if got[string(m[1])], err = strconv.ParseInt(string(m[2]), 10, 64); err != nil {
			t.Fatal(err)
		}
	}

	want := map[string]int64{
		"SlotBlocks":     SlotBlocks,
		"SlotBytes":      SlotBytes,
		"FrameBlocksMax": FrameBlocksMax,
		"FrameSlotsMax":  FrameSlotsMax,
		"frameVersion":   frameVersion,
		"frameFixed":     frameFixed,
		"blockHead":      blockHead,
		"TypeRaw":        TypeRaw,
		"TypeZstd":       TypeZstd,
		"TypePoint":      TypePoint,
		"TypeEncrypted":  TypeEncrypted,
		"encryptedHead":  encryptedHead,

		"TypeCatalogue":    TypeCatalogue,
		"TypeLoose":        TypeLoose,
		"TypeBound":        TypeBound,
		"catalogueVersion": catalogueVersion,
		"catalogueFixed":   catalogueFixed,
		"ObjectFramesMax":  ObjectFramesMax,
		"Shared":           Shared,

		"TypeReference":              TypeReference,
		"frameVersionDeltas":         frameVersionDeltas,
		"deltaHead":                  deltaHead,
		"TypeHead":                   TypeHead,
		"guardVersion":               guardVersion,
		"catalogueVersionReferences": catalogueVersionReferences,
	}

	if !maps.Equal(got, want) {
		t.Errorf("the specification says %v, the code %v", got, want)
	}
}
