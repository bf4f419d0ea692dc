package main

import (
	"bytes"
	"encoding/xml"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// The faster tuned mirror of the first round takes all later turns of a mirror. On a line with loss,
// the time of the mirror as installed is estimated from a part of the load.
func TestSpeedRace(t *testing.T) {
	const zstd, plain = "QEMU mirror with zstd", "QEMU mirror"
	for _, c := range []struct {
		speedCase
		seconds map[string][]float64 // of the turns that must be taken
		want    string
	}{
		{
			speedCase{content: programsContent, line: lanLine},
			map[string][]float64{zstd + " bbr": {10, 30}, plain + " bbr": {11}, zstd + " cubic": {40, 80}},
			"20.0 | 60.0 | 20.0 | 3.00 (2.00 to 4.00) | 1.00 (0.50 to 1.50) | " + zstd,
		},
		{
			speedCase{content: programsContent, line: longLine},
			map[string][]float64{zstd + " bbr": {11}, plain + " bbr": {10, 30}, plain + " cubic": {20, 20}},
			"20.0 | 20.0 | 20.0 | 1.00 (1.00 to 1.00) | 1.00 (0.50 to 1.50) | " + plain,
		},
		{
			speedCase{content: randomContent, line: mobileLine},
			map[string][]float64{plain + " bbr": {20, 20}, plain + " cubic partial": {10, 30}},
			"20.0 | 110.0 | 20.0 | 5.50 (5.00 to 6.00) | 1.00 (1.00 to 1.00) | " + plain,
		},
	} {
		left := c.seconds
		left["Weir cubic"] = []float64{20, 20}

		race, err := c.race(2, func(entry speedEntry) (speedTurn, error) {
			name, link := entry.who.name+" "+entry.congestion, 100e6
			if entry.partial {
				name, link = name+" partial", 10e6
			}
			if len(left[name]) == 0 {
				t.Fatalf("%s: %s has a turn too many", c.name(), name)
			}

			seconds := left[name][0]
			left[name] = left[name][1:]
			if seconds > entry.limit.Seconds() {
				return speedTurn{}, errTooSlow
			}
			return speedTurn{contender: entry.who.name, seconds: seconds, link: link, lateRate: 1e6}, nil
		})
		if err != nil {
			t.Fatal(err)
		}

		for name, turns := range left {
			if len(turns) > 0 {
				t.Errorf("%s: %s has missed %d turns", c.name(), name, len(turns))
			}
		}
		if got := strings.Join(race.figures(0)[1:7], " | "); got != c.want {
			t.Errorf("%s: the figures are %q, want %q", c.name(), got, c.want)
		}
	}
}

// The first writes of a load, applied to an image, give the content that a turn must end with.
func TestApplyFirstWrites(t *testing.T) {
	path := filepath.Join(t.TempDir(), "image")
	if err := os.WriteFile(path, []byte("........"), 0o600); err != nil {
		t.Fatal(err)
	}

	writes := []recordedWrite{
		{off: 1, length: 4, data: []byte("abcd")},
		{off: 2, length: 1},
		{off: 4, length: 2, data: []byte("ef")},
		{off: 0, length: 1, data: []byte("g")},
	}
	if err := applyWrites(path, firstWrites(writes, 6)); err != nil {
		t.Fatal(err)
	}

	const want = ".a\x00cef.."
	if got, err := os.ReadFile(path); err != nil || string(got) != want {
		t.Errorf("the image has %q (%v), want %q", got, err, want)
	}
}

func TestImageWritesSkipZeroes(t *testing.T) {
	image := make([]byte, 2*imageWriteBytes+10)
	image[0] = 1
	image[len(image)-1] = 2

	got := each(imageWrites(image), func(w recordedWrite) float64 { return float64(w.off + w.length) })
	if want := []float64{imageWriteBytes, float64(len(image))}; !slices.Equal(got, want) {
		t.Errorf("the writes end at %v, want %v", got, want)
	}
}

// A win extends to the right of the line and a loss to the left, in proportion to the logarithm.
func TestSpeedChartBars(t *testing.T) {
	chart := speedChart([]speedBar{{speedCase: speedCases[0], tunedRatio: 4}, {speedCase: speedCases[8], tunedRatio: 0.25}})
	type rect struct {
		Class string `xml:"class,attr"`
		X     int    `xml:"x,attr"`
		Width string `xml:"width,attr"`
	}

	var image struct {
		Rects []rect `xml:"rect"`
	}
	if err := xml.NewDecoder(strings.NewReader(chart)).Decode(&image); err != nil {
		t.Fatal(err)
	}

	want := []rect{{"page", 0, "100%"}, {"faster", (barsLeft + barsRight) / 2, "100"}, {"slower", barsLeft, "100"}}
	if !slices.Equal(image.Rects, want) {
		t.Errorf("the chart has %v, want %v", image.Rects, want)
	}
}

// The chart in the manual shows the table in the manual.
func TestSpeedChartIsCurrent(t *testing.T) {
	table, err := readSection("../../docs/dev/benchmarks.md", "link-speed")
	if err != nil {
		t.Fatal(err)
	}

	bars, err := speedBars(table)
	if err != nil {
		t.Fatal(err)
	}

	chart, err := os.ReadFile("../../docs/dev/images/speed.svg")
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(chart, []byte(speedChart(bars))) {
		t.Error("docs/dev/images/speed.svg differs from the table of the job link-speed")
	}
}

// The README's table repeats rows of the job's table, including the worst case.
func TestReadmeQuotesLinkSpeed(t *testing.T) {
	table, err := readSection("../../docs/dev/benchmarks.md", "link-speed")
	if err != nil {
		t.Fatal(err)
	}

	bars, err := speedBars(table)
	if err != nil || len(bars) != len(speedCases) {
		t.Fatalf("the benchmarks have %d of %d cases: %v", len(bars), len(speedCases), err)
	}

	readme, err := os.ReadFile("../../README.md")
	if err != nil {
		t.Fatal(err)
	}

	want, err := quoteSpeeds(string(readme), bars)
	if err != nil || want != string(readme) {
		t.Errorf("the README's table differs from the table of the job link-speed: %v", err)
	}
}

// The README's table ends with the worst case, also if that is quoted anyway.
func TestQuoteSpeeds(t *testing.T) {
	quoted := speedBar{speedCase{content: databaseContent, line: dslLine}, 100, 5, 20, 15, 4, 3}
	worst := speedBar{speedCase{content: randomContent, line: lanLine}, 900, 10, 9, 8, 0.9, 0.8}
	other := speedBar{speedCase{content: randomContent, line: dslLine}, 50, 20, 10, 20, 0.5, 1}

	const want = "before\n" + readmeHead +
		"| Database, DSL 20 Mbit/s | 100 MB | 5.0 s | 20.0 s (4.00×) | 15.0 s (3.00×) | Recorded writes of PostgreSQL; 30 ms, no loss |\n" +
		"| Random data, LAN 1000 Mbit/s | 900 MB | 10.0 s | 9.0 s (0.90×) | 8.0 s (0.80×) | The worst case |\n" +
		"\nafter\n"
	got, err := quoteSpeeds("before\n"+readmeHead+"| old |\n\nafter\n", []speedBar{worst, other, quoted})
	if err != nil || got != want {
		t.Errorf("got %q (%v), want %q", got, err, want)
	}
}
