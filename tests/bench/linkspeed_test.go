package main

import (
	"bytes"
	"cmp"
	"encoding/xml"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// Each round compares Weir with the faster mirror of that round. Only a hopeless mirror is left out
// after the first round, however slow Weir is.
func TestRaceMirrors(t *testing.T) {
	for _, c := range []struct {
		name              string
		plain, compressed []float64 // seconds of the turns that must be taken
		peer, ratio       string
	}{
		{"hopeless plain mirror", []float64{16}, []float64{10, 20, 30}, "QEMU mirror with zstd", "0.50 (0.25 to 0.75)"},
		{"hopeless tunnel", []float64{10, 20, 30}, []float64{16}, "QEMU mirror", "0.50 (0.25 to 0.75)"},
		{"close race", []float64{12, 8, 30}, []float64{10, 20, 20}, "both, by round", "0.25 (0.20 to 0.50)"},
	} {
		left := map[string][]float64{
			weirContender.name:     {40, 40, 40},
			plainMirror.name:       c.plain,
			compressingMirror.name: c.compressed,
		}

		weir, peer, err := raceMirrors(3, func(who contender, limit time.Duration) (speedTurn, error) {
			if len(left[who.name]) == 0 {
				t.Fatalf("%s: %s has a turn too many", c.name, who.name)
			}
			seconds := left[who.name][0]
			left[who.name] = left[who.name][1:]
			if seconds > limit.Seconds() {
				return speedTurn{}, errTooSlow
			}
			return speedTurn{contender: who.name, seconds: seconds}, nil
		})
		if err != nil {
			t.Fatal(err)
		}

		for name, turns := range left {
			if len(turns) > 0 {
				t.Errorf("%s: %s has missed %d turns", c.name, name, len(turns))
			}
		}
		if got := speedFigures(0, weir, peer); got[3] != c.peer || got[4] != c.ratio {
			t.Errorf("%s: the figures are %q, want %q and %q", c.name, got, c.peer, c.ratio)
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
	chart := speedChart([]speedBar{{speedCase: speedCases[0], ratio: 4}, {speedCase: speedCases[8], ratio: 0.25}})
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

	want := []rect{{"page", 0, "100%"}, {"faster", (barsLeft + barsRight) / 2, "110"}, {"slower", barsLeft, "110"}}
	if !slices.Equal(image.Rects, want) {
		t.Errorf("the chart has %v, want %v", image.Rects, want)
	}
}

// The chart in the manual shows the table in the manual.
func TestSpeedChartIsCurrent(t *testing.T) {
	table, err := readSection("../../docs/benchmarks.md", "link-speed")
	if err != nil {
		t.Fatal(err)
	}

	bars, err := speedBars(table)
	if err != nil {
		t.Fatal(err)
	}

	chart, err := os.ReadFile("../../docs/images/speed.svg")
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(chart, []byte(speedChart(bars))) {
		t.Error("docs/images/speed.svg differs from the table of the job link-speed")
	}
}

// The README's table repeats rows of the job's table, including the worst case.
func TestReadmeQuotesLinkSpeed(t *testing.T) {
	table, err := readSection("../../docs/benchmarks.md", "link-speed")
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
	quoted := tableRows(string(readme))

	worst := slices.MinFunc(bars, func(a, b speedBar) int { return cmp.Compare(a.ratio, b.ratio) })
	if quoted[worst.name()] == nil {
		t.Errorf("the README lacks the worst case, %s", worst.name())
	}

	for _, bar := range bars {
		want := fmt.Sprintf("%s | %.0f MB | %.1f s | %.1f s | %.2f |", bar.name(), bar.written, bar.weir, bar.peer, bar.ratio)
		row := strings.Join(quoted[bar.name()], " | ")
		if row != "" && !strings.HasPrefix(row, want) {
			t.Errorf("the README has %q, want %q", row, want)
		}
	}
}
