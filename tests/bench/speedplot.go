package main

import (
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
	written    float64 // MB
	weir, peer float64 // seconds
	ratio      float64 // of the rates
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
			writtenColumn:     &bar.written,
			weirSecondsColumn: &bar.weir,
			peerSecondsColumn: &bar.peer,
			speedRatioColumn:  &bar.ratio,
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

// plotLinkSpeed draws a table of the job as images/speed.svg beside the file out.
func plotLinkSpeed(out, table string) error {
	bars, err := speedBars(table)
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(filepath.Dir(out), "images", "speed.svg"), []byte(speedChart(bars)), 0o644)
}

// The layout of the chart, in pixels.
const (
	chartWidth = 720
	chartTop   = 92 // of the first bar
	barPitch   = 24
	contentGap = 14 // between two kinds of content

	linkRight = 205 // right edge of the links' names
	barsLeft  = 255 // leaves space for a label on each side of the bars
	barsRight = 475
	sizeRight = 586 // right edges of the columns of figures
	weirRight = 645
	peerRight = 704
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
	s.text(16, 48, note, "Weir's rate ÷ the rate of the faster QEMU mirror, until the other site has every write; logarithmic scale")
	s.text(even-8, chartTop-12, rightAligned+note, "← slower")
	s.text(even+8, chartTop-12, note, "Weir is faster →")
	s.text(sizeRight, chartTop-12, rightAligned+note, "written")
	s.text(weirRight, chartTop-12, rightAligned+note, "Weir")
	s.text(peerRight, chartTop-12, rightAligned+note, "mirror")

	y := chartTop - contentGap
	for i, bar := range bars {
		if i == 0 || bar.content.name != bars[i-1].content.name {
			y += contentGap
			s.text(16, y+14, `font-weight="bold"`, bar.content.name)
		}
		s.bar(bar, y, even, position(bar.ratio))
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
		lowest = min(lowest, bar.ratio)
		highest = max(highest, bar.ratio)
	}

	return func(ratio float64) int {
		share := math.Log(ratio/lowest) / math.Log(highest/lowest)
		return barsLeft + int(math.Round(share*(barsRight-barsLeft)))
	}
}

// bar draws the row of one case at the height y. Its bar reaches from start to end.
func (s *svgText) bar(bar speedBar, y, start, end int) {
	const rightAligned, bold = `text-anchor="end"`, ` font-weight="bold"`
	label := fmt.Sprintf("%.2f×", bar.ratio)
	baseline := y + 14
	s.text(linkRight, baseline, rightAligned, bar.link())

	class := "faster"
	if bar.ratio < 1 {
		class = "slower"
		s.text(end-5, baseline, rightAligned+bold, label)
	} else {
		s.text(end+5, baseline, bold, label)
	}

	left := min(start, end)
	width := max(start, end) - left
	fmt.Fprintf(s, `<rect class="%s" x="%d" y="%d" width="%d" height="18"/>`+"\n", class, left, y, width)

	s.text(sizeRight, baseline, rightAligned, fmt.Sprintf("%.0f MB", bar.written))
	s.text(weirRight, baseline, rightAligned, fmt.Sprintf("%.1f s", bar.weir))
	s.text(peerRight, baseline, rightAligned, fmt.Sprintf("%.1f s", bar.peer))
}
