package main

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// speedBar is one case in the chart of the job "link-speed".
type speedBar struct {
	speedCase
	written                    float64 // MB
	weir, installed, tuned     float64 // seconds
	installedRatio, tunedRatio float64 // Weir's rate, divided by that of a mirror
}

// speedBars returns the cases that a table of the job has.
func speedBars(table string) ([]speedBar, error) {
	columns := linkSpeedJob().columns
	rows := tableRows(table)

	var bars []speedBar
	for _, c := range speedCases {
		cells, measured := rows[c.name()]
		if !measured {
			continue
		}

		bar := speedBar{speedCase: c}
		figures := map[string]*float64{
			writtenColumn:          &bar.written,
			weirSecondsColumn:      &bar.weir,
			installedSecondsColumn: &bar.installed,
			tunedSecondsColumn:     &bar.tuned,
			installedRatioColumn:   &bar.installedRatio,
			tunedRatioColumn:       &bar.tunedRatio,
		}
		for column, figure := range figures {
			if _, err := fmt.Sscan(cells[slices.Index(columns, column)], figure); err != nil {
				return nil, fmt.Errorf("%s: %s: %w", c.name(), column, err)
			}
		}
		bars = append(bars, bar)
	}

	return bars, nil
}

// publishLinkSpeed draws a table of the job as images/speed.svg beside the file out, and quotes it
// in the README two directories higher.
func publishLinkSpeed(out, table string) error {
	bars, err := speedBars(table)
	if err != nil {
		return err
	}

	dir := filepath.Dir(out)
	if err := os.WriteFile(filepath.Join(dir, "images", "speed.svg"), []byte(speedChart(bars)), 0o644); err != nil {
		return err
	}

	path := filepath.Join(dir, "..", "..", "README.md")
	readme, err := os.ReadFile(path)
	if err != nil {
		return err
	}

	quoted, err := quoteSpeeds(string(readme), bars)
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return os.WriteFile(path, []byte(quoted), 0o644)
}

// readmeHead begins the README's table.
const readmeHead = "| Case | Written | Weir | Mirror as installed | Tuned mirror | Remark |\n|---|---:|---:|---:|---:|---|\n"

// readmeRemarks has the cases that the README quotes besides the worst one, with their remarks.
var readmeRemarks = map[string]string{
	speedCase{content: databaseContent, line: dslLine}.name():  "Recorded writes of PostgreSQL; 30 ms, no loss",
	speedCase{content: programsContent, line: vpnLine}.name():  "Like the first copy of a server; 40 ms, 0.1 % loss",
	speedCase{content: randomContent, line: mobileLine}.name(): "Like videos or an encrypted disk; 60 ms, 1 % loss",
	speedCase{content: randomContent, line: lanLine}.name():    "No delay or loss",
}

// quoteSpeeds returns the README with a new table. Its last row is the worst case against the tuned
// mirror.
func quoteSpeeds(readme string, bars []speedBar) (string, error) {
	before, rest, found := strings.Cut(readme, readmeHead)
	_, after, ends := strings.Cut(rest, "\n\n")
	if !found || !ends {
		return "", errors.New("the table of the job link-speed is missing")
	}

	var rows strings.Builder
	quote := func(bar speedBar, remark string) {
		fmt.Fprintf(&rows, "| %s | %.0f MB | %.1f s | %.1f s (%.2f×) | %.1f s (%.2f×) | %s |\n",
			bar.name(), bar.written, bar.weir, bar.installed, bar.installedRatio, bar.tuned, bar.tunedRatio, remark)
	}

	worst := slices.MinFunc(bars, func(a, b speedBar) int { return cmp.Compare(a.tunedRatio, b.tunedRatio) })
	for _, bar := range bars {
		if remark := readmeRemarks[bar.name()]; remark != "" && bar.name() != worst.name() {
			quote(bar, remark)
		}
	}
	quote(worst, "The worst case")

	return before + readmeHead + rows.String() + "\n" + after, nil
}

// The layout of the chart, in pixels.
const (
	chartWidth = 840
	chartTop   = 92 // of the first bar
	barPitch   = 22
	contentGap = 14 // between two kinds of content

	lineRight = 300 // right edge of the lines' names
	barsLeft  = 355 // leaves space for a label on each side of the bars
	barsRight = 555

	weirRight      = 660 // right edges of the columns of figures
	tunedRight     = 715
	installedRight = 824
)

// chartStyle gives the chart its own background, so that it is readable on any page, and follows
// the reader's colour scheme.
const chartStyle = `<style>
.page{fill:#fff} text{fill:#1f2328} .note{fill:#59636e} line{stroke:#59636e} .faster{fill:#1f6fb2} .slower{fill:#d9730d}
@media (prefers-color-scheme:dark){
.page{fill:#0d1117} text{fill:#f0f6fc} .note{fill:#9198a1} line{stroke:#9198a1} .faster{fill:#4493f8} .slower{fill:#f0883e}
}
</style>
`

// svgText is the body of an SVG image.
type svgText struct{ strings.Builder }

func (s *svgText) text(x, y int, attributes, text string) {
	fmt.Fprintf(s, `<text x="%d" y="%d" %s>%s</text>`+"\n", x, y, attributes, text)
}

// speedChart returns an SVG image with a bar for each ratio. The bars start at 1 on a logarithmic
// scale, so that half the rate and twice the rate have the same length.
func speedChart(bars []speedBar) string {
	const title = "Speed on a link, compared with a block mirror"
	const rightAligned, note = `text-anchor="end"`, ` class="note"`
	position := speedScale(bars)
	even := position(1)

	var s svgText
	s.text(16, 28, `font-size="16" font-weight="bold"`, title)
	s.text(16, 48, note, "Weir's rate ÷ the rate of QEMU's mirror tuned with BBR, until the other site has every write; logarithmic scale")
	s.text(even-8, chartTop-12, rightAligned+note, "← slower")
	s.text(even+8, chartTop-12, note, "Weir is faster →")
	s.text(weirRight, chartTop-12, rightAligned+note, "Weir")
	s.text(tunedRight, chartTop-12, rightAligned+note, "tuned")
	s.text(installedRight, chartTop-12, rightAligned+note, "as installed")

	y := chartTop - contentGap
	for i, bar := range bars {
		if i == 0 || bar.content.name != bars[i-1].content.name {
			y += contentGap
			s.text(16, y+14, `font-weight="bold"`, bar.content.name)
		}
		s.bar(bar, y, even, position(bar.tunedRatio))
		y += barPitch
	}
	fmt.Fprintf(&s, `<line x1="%d" x2="%[1]d" y1="%d" y2="%d"/>`+"\n", even, chartTop-24, y)

	const frame = `<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%d" viewBox="0 0 %[1]d %[2]d" ` +
		`font-family="sans-serif" font-size="13">` + "\n<title>%s</title>\n%s" +
		`<rect class="page" width="100%%" height="100%%" rx="6"/>` + "\n%s</svg>\n"
	return fmt.Sprintf(frame, chartWidth, y+14, title, chartStyle, s.String())
}

// speedScale returns the horizontal position of a ratio. The scale covers all bars, and at least
// the ratios from a half to two.
func speedScale(bars []speedBar) func(ratio float64) int {
	lowest := 0.5
	highest := 2.0
	for _, bar := range bars {
		lowest = min(lowest, bar.tunedRatio)
		highest = max(highest, bar.tunedRatio)
	}

	return func(ratio float64) int {
		share := math.Log(ratio/lowest) / math.Log(highest/lowest)
		return barsLeft + int(math.Round(share*(barsRight-barsLeft)))
	}
}

// bar draws the row of one case at the height y. Its bar reaches from start to end.
func (s *svgText) bar(bar speedBar, y, start, end int) {
	const rightAligned, bold = `text-anchor="end"`, ` font-weight="bold"`
	label := fmt.Sprintf("%.2f×", bar.tunedRatio)
	baseline := y + 14
	s.text(lineRight, baseline, rightAligned, bar.line.String())

	class := "faster"
	if bar.tunedRatio < 1 {
		class = "slower"
		s.text(end-5, baseline, rightAligned+bold, label)
	} else {
		s.text(end+5, baseline, bold, label)
	}

	left := min(start, end)
	width := max(start, end) - left
	fmt.Fprintf(s, `<rect class="%s" x="%d" y="%d" width="%d" height="18"/>`+"\n", class, left, y, width)

	s.text(weirRight, baseline, rightAligned, fmt.Sprintf("%.1f s", bar.weir))
	s.text(tunedRight, baseline, rightAligned, fmt.Sprintf("%.1f s", bar.tuned))
	s.text(installedRight, baseline, rightAligned, fmt.Sprintf("%.1f s (%.1f×)", bar.installed, bar.installedRatio))
}
