package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/weirstor/weir/tests/wire"
)

// linkWorkload is a row of the job "link".
type linkWorkload struct {
	name  string
	open  newWorkload
	steps func(step string) bool // selects the steps that are run
	flags []string               // for the gateways
}

func compressible(step string) bool { return step != wire.Incompressible && !wire.IsUpdate(step) }

var linkWorkloads = []linkWorkload{
	{"Files and databases", wire.New, compressible, nil},
	{"Night", wire.Night, compressible, nil},
	{"Package updates", wire.Night, wire.IsUpdate, nil},
	{"Steady databases", wire.Steady, compressible, nil},
	{"New files", wire.NewFiles, compressible, nil},
	{"New files at 10 Mbit/s", wire.NewFiles, compressible, []string{"--limit", "10Mbit"}},
}

// linkResult holds the runs of one workload.
type linkResult struct {
	linkWorkload
	runs []linkCost
}

// linkParallel is the number of workloads that run at once. They count bytes, and spend much of their time waiting.
const linkParallel = 3

// measureLink counts the bytes that Weir and two peers send for each workload. With -out, it also draws images/link.svg beside that file.
func measureLink(ctx context.Context, o options) (string, error) {
	var results []linkResult
	for _, w := range linkWorkloads {
		if strings.Contains(w.name, o.cells) {
			results = append(results, linkResult{linkWorkload: w})
		}
	}
	var g errgroup.Group
	g.SetLimit(linkParallel)
	for i := range results {
		g.Go(func() error {
			r := &results[i]
			for round := range o.rounds {
				c, err := r.run(ctx, o, round == 0 && r.flags == nil) // the variants triple the time of a run
				if err != nil {
					return fmt.Errorf("%s: %w", r.name, err)
				}
				fmt.Printf("%s: %s\n", r.name, c)
				r.runs = append(r.runs, c)
			}
			return nil
		})
	}
	if err := g.Wait(); err != nil {
		return "", err
	}
	table := fmt.Sprintf("`go run ./tests/bench -idle %s -rounds %d link`, %s\n\n%s", o.idle, o.rounds, machine(), linkTables(results))
	fmt.Print(table)
	if o.out == "" {
		return table, nil
	}
	return table, os.WriteFile(filepath.Join(filepath.Dir(o.out), "images", "link.svg"), linkPlot(results), 0o644)
}

func linkTables(results []linkResult) string {
	var peers, modes strings.Builder
	row(&peers, []string{"workload", "changed, MiB", "Weir, MiB", "÷ changed blocks with zstd", "÷ `patch-from`"})
	row(&modes, []string{"workload, first run", "sent ÷ with a small disk", "without a local copy: sent ÷ with one", "received, MiB", "kept at the source ÷ with one"})
	peers.WriteString("|---|---:|---:|---:|---:|\n")
	modes.WriteString("|---|---:|---:|---:|---:|\n")
	for _, r := range results {
		of := func(format string, figure func(linkCost) float64) string { return spread(format, each(r.runs, figure)) }
		mib := func(figure func(linkCost) float64) string {
			return fmt.Sprintf("%.1f", median(each(r.runs, figure))/(1<<20))
		}
		row(&peers, []string{r.name, mib(func(c linkCost) float64 { return c.changed }), mib(func(c linkCost) float64 { return c.full.sent }),
			of("%.2f", func(c linkCost) float64 { return c.full.sent / c.blocks }),
			of("%.2f", func(c linkCost) float64 { return c.full.sent / c.patch })})
		if c := r.runs[0]; c.variants {
			fmt.Fprintf(&modes, "| %s | %.2f | %.2f | %.1f | %.3f |\n",
				r.name, c.full.sent/c.small.sent, c.none.sent/c.full.sent, c.none.received/(1<<20), c.none.kept/c.full.kept)
		}
	}
	return peers.String() + "\n" + modes.String()
}

// linkPlot draws two bars for each workload: the bytes of Weir and of patch-from, relative to the changed blocks with zstd.
func linkPlot(results []linkResult) []byte {
	const left, top, unit, rowHeight = 180, 50, 400, 40 // unit is the width of 100 %
	bars := []struct {
		name, colour string
		sent         func(linkCost) float64
	}{
		{"Weir", "#1f6fb2", func(c linkCost) float64 { return c.full.sent }},
		{"zstd --patch-from", "#999999", func(c linkCost) float64 { return c.patch }},
	}
	height := top + rowHeight*len(results)
	svg := fmt.Appendf(nil, `<svg xmlns="http://www.w3.org/2000/svg" width="700" height="%d" font-family="sans-serif" font-size="13">
<rect width="100%%" height="100%%" fill="white"/>
<line x1="%[2]d" x2="%[2]d" y1="%d" y2="%[1]d" stroke="black" stroke-dasharray="3"/>
<text x="%[2]d" y="%[4]d" text-anchor="middle">Changed blocks with zstd</text>
`, height, left+unit, top-10, top-16)
	for i, bar := range bars {
		svg = fmt.Appendf(svg, "<rect x=\"%d\" y=\"22\" width=\"14\" height=\"14\" fill=\"%s\"/><text x=\"%d\" y=\"34\">%s</text>\n", left+80*i, bar.colour, left+80*i+20, bar.name)
	}
	for i, r := range results {
		y := top + rowHeight*i
		svg = fmt.Appendf(svg, "<text x=\"%d\" y=\"%d\" text-anchor=\"end\">%s</text>\n", left-8, y+20, r.name)
		for k, bar := range bars {
			share := median(each(r.runs, func(c linkCost) float64 { return bar.sent(c) / c.blocks }))
			svg = fmt.Appendf(svg, "<rect x=\"%d\" y=\"%d\" width=\"%.0f\" height=\"14\" fill=\"%s\"/><text x=\"%.0f\" y=\"%d\">%.0f %%</text>\n",
				left, y+16*k, unit*share, bar.colour, left+unit*share+5, y+16*k+12, 100*share)
		}
	}
	return append(svg, "</svg>\n"...)
}
