package main

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// plotPanel is one job's part of images/link.svg. That file places the panels, and has the same
// marks as the file of -out.
type plotPanel struct {
	reference string // the name of 100 %
	peer      string
	rows      []plotRow
}

// plotRow has the bytes of Weir and of the peer, as shares of the reference.
type plotRow struct {
	name   string
	shares [2]float64
}

// draw replaces the job's panel in the plot that belongs to the file out.
func (p plotPanel) draw(out, job string) error {
	const left, top, unit, rowHeight = 180, 50, 400, 40 // unit is the width of 100 %
	const labeledBar = `<rect x="%d" y="%d" width="%d" height="14" fill="%s"/><text x="%d" y="%d">%s</text>` + "\n"
	colours := [2]string{"#1f6fb2", "#999999"}
	var b strings.Builder
	fmt.Fprintf(&b, `<line x1="%d" x2="%[1]d" y1="%d" y2="%d" stroke="black" stroke-dasharray="3"/>`+"\n",
		left+unit, top-10, top+rowHeight*len(p.rows))
	fmt.Fprintf(&b, `<text x="%d" y="%d" text-anchor="middle">%s</text>`+"\n", left+unit, top-16, p.reference)

	for i, name := range []string{"Weir", p.peer} {
		fmt.Fprintf(&b, labeledBar, left+80*i, 22, 14, colours[i], left+80*i+20, 34, name)
	}

	for i, r := range p.rows {
		y := top + rowHeight*i
		fmt.Fprintf(&b, `<text x="%d" y="%d" text-anchor="end">%s</text>`+"\n", left-8, y+20, r.name)
		for k, share := range r.shares {
			width := int(unit*share + 0.5)
			fmt.Fprintf(&b, labeledBar, left, y+16*k, width, colours[k], left+width+5, y+16*k+12, fmt.Sprintf("%.0f %%", 100*share))
		}
	}

	return replaceSection(filepath.Join(filepath.Dir(out), "images", "link.svg"), job, b.String())
}

// plotDatabases draws the default cases in a table of the job "databases".
func plotDatabases(out, table string) error {
	job := databasesJob()
	panel := plotPanel{reference: "All writes with zstd", peer: "zstd --long=27"}
	for _, engine := range databaseEngines {
		cells, measured := tableRows(table)[engine.name+", default"]
		if !measured {
			continue
		}
		weir, weirErr := strconv.ParseFloat(cells[slices.Index(job.columns, weirShareColumn)], 64)
		long, longErr := strconv.ParseFloat(cells[slices.Index(job.columns, longShareColumn)], 64)
		if err := errors.Join(weirErr, longErr); err != nil {
			return err
		}
		panel.rows = append(panel.rows, plotRow{"Busy " + engine.name, [2]float64{weir, long}})
	}

	return panel.draw(out, job.name)
}
