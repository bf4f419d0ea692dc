package classes

import (
	"regexp"
	"strings"
	"testing"

	"github.com/fatih/color"

	"github.com/weirstor/weir/admin/api"
)

func TestEachClassHasItsOwnColor(t *testing.T) {
	seen := map[string]bool{}
	for _, c := range All {
		if !regexp.MustCompile(`^#[0-9a-f]{6}$`).MatchString(c.Color()) || seen[c.Color()] {
			t.Errorf("%s has the colour %q", c.ID, c.Color())
		}
		seen[c.Color()] = true
		if n := strings.Count(Stylesheet, "--class-"+c.ID+": #"); n != 2 {
			t.Errorf("%s has %d colours, want a light and a dark one", c.ID, n)
		}
	}
}

func TestTableText(t *testing.T) {
	table := OfChunks([]api.ChunkCount{{
		Class:     "LargeData",
		Bytes:     3 << 20,
		WireBytes: 1 << 20,
	}, {
		Class:     "LargeData",
		Bytes:     1 << 20,
		WireBytes: 1 << 20,
	},
		{
			Class:     "SmallData",
			Bytes:     16,
			WireBytes: 31,
		}, {
			Class:     Zero,
			Bytes:     1 << 40,
			WireBytes: 9,
		}, {Class: "unknown", Bytes: 1 << 30}})

	const want = `CLASS              CHANGED     SENT  SAVED  SHARE SENT  SENT AS
Metadata               0 B      0 B      -              the changed fields
Small changes         16 B     31 B    0 %  ██████████  the difference
Medium changes         0 B      0 B      -              the changed run
Large changes      4.0 MiB  2.0 MiB   50 %  █████░░░░░  whole blocks or copies
Zero or unchanged  1.0 TiB      9 B 99.9 %  ░░░░░░░░░░  a short notice

Hosts changed 4.0 MiB, and Weir sent 2.0 MiB: 50 % less.
`

	defer func(before bool) { color.NoColor = before }(color.NoColor)
	color.NoColor = true

	var out strings.Builder
	if err := table.Print(&out); err != nil || out.String() != want {
		t.Errorf("%v\n%s", err, &out)
	}

	t.Setenv("NO_COLOR", "")
	color.NoColor = false
	if text := table.rows(); !strings.Contains(text, "\x1b[38;2;26;155;208m█████░░░░░\x1b[0") {
		t.Errorf("on a terminal: %q", text)
	}
}

func TestResultClaimsNoSavingThatWasNotMade(t *testing.T) {
	for want, row := range map[string]api.ClassTraffic{
		"Hosts changed no data.":                        {Class: Zero, Changed: 1 << 30},
		"Hosts changed 1.0 KiB, and Weir sent 2.0 KiB.": {Class: "LargeData", Changed: 1 << 10, Sent: 2 << 10},
	} {
		if got := OfTraffic([]api.ClassTraffic{row}).Result(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
