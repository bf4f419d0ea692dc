package keys

import (
	"encoding/binary"
	"maps"
	"os"
	"regexp"
	"strconv"
	"testing"

	"github.com/weirstor/weir/target/crc32c"
)

// withSum puts the right checksum at the end of b.
func withSum(b []byte) []byte {
	binary.LittleEndian.PutUint32(b[len(b)-4:], crc32c.Sum(b[:len(b)-4]))
	return b
}

// TestSpecification compares the constants of docs/dev/formats/keys.md with the code.
func TestSpecification(t *testing.T) {
	text, err := os.ReadFile("../../docs/dev/formats/keys.md")
	if err != nil {
		t.Fatal(err)
	}

	got := map[string]int64{}
	for _, m := range regexp.MustCompile("(?m)^\\| `keys\\.(\\w+)` \\| (\\d+) \\|$").FindAllSubmatch(text, -1) {
		if got[string(m[1])], err = strconv.ParseInt(string(m[2]), 10, 64); err != nil {
			t.Fatal(err)
		}
	}

	want := map[string]int64{
		"KeyBytes":         KeyBytes,
		"encryptedVersion": encryptedVersion,
		"nonceBytes":       nonceBytes,
		"tagBytes":         tagBytes,
		"encryptedFixed":   encryptedFixed,
		"Overhead":         Overhead,
		"ringVersion":      ringVersion,
		"ringFixed":        ringFixed,
		"entryFixed":       entryFixed,
		"wrappedBytesMax":  wrappedBytesMax,
		"entriesMax":       entriesMax,
		"ringBytesMax":     ringBytesMax,
	}

	if !maps.Equal(got, want) {
		t.Errorf("the specification says %v, the code %v", got, want)
	}
}
