package main

import (
	"context"
	"fmt"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/weirstor/weir/tests/wire"
)

// linkWorkload is a row of the job "link".
type linkWorkload struct {
	name  string
	open  newWorkload
	steps func(step string) bool // selects the steps that are run
}

func compressible(step string) bool { return step != wire.Incompressible && !wire.IsUpdate(step) }

var linkWorkloads = []linkWorkload{
	{"Files and databases", wire.New, compressible},
	{"Night", wire.Night, compressible},
	{"Package updates", wire.Night, wire.IsUpdate},
	{"Steady databases", wire.Steady, compressible},
	{"New files", wire.NewFiles, compressible},
}

// linkResult holds the runs of one workload.
type linkResult struct {
	linkWorkload
	runs []linkCost
}

// linkParallel is the number of workloads that run at once. They count bytes, and spend much of
// their time waiting.
const linkParallel = 3

// measureLink counts the bytes that Weir and two peers send for the same changes of each workload.
// With -out, it also draws images/link.svg beside that file.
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
				c, err := r.run(ctx, o, round == 0) // the variants double the time of a run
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
	return table, linkPlot(results).draw(o.out, "link")
}

func linkTables(results []linkResult) string {
	var peers, modes strings.Builder
	head(&peers, "workload", "changed, MiB", "Weir, MiB", "÷ changed blocks with zstd", "÷ `patch-from`")
	head(&modes, "workload, first run", "sent ÷ with a small disk", "without a local copy: sent ÷ with one", "received, MiB", "kept at the source ÷ with one")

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

// linkPlot has two bars for each workload: the bytes of Weir and of patch-from, relative to the
// changed blocks with zstd.
func linkPlot(results []linkResult) plotPanel {
	panel := plotPanel{reference: "Changed blocks with zstd", peer: "zstd --patch-from"}
	for _, r := range results {
		weir := median(each(r.runs, func(c linkCost) float64 { return c.full.sent / c.blocks }))
		patch := median(each(r.runs, func(c linkCost) float64 { return c.patch / c.blocks }))
		panel.rows = append(panel.rows, plotRow{r.name, [2]float64{weir, patch}})
	}
	return panel
}
