package main

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// lifeSteps are the rows that the benchmarks of the package life print, each with the step of
// restic that does the same.
var lifeSteps = []struct{ weir, restic string }{
	{"First copy", "`restic backup`"},
	{"Point with 16 MiB of changes", ""},
	{"Verification", ""},
	{"First point after a crash of the host", ""},
	{"Restore that undoes 48 MiB", ""},
	{"The VM is off during that restore", ""},
	{"First point after that restore", ""},
	{"Restore of the deleted VM", "`restic restore`"},
	{"Failover to the standby disk", ""},
}

// lifeTurn holds the cells of each row that one benchmark has printed.
type lifeTurn map[string][]string

// The columns of a lifeTurn that the job uses.
const (
	lifeSecondsColumn = 1
	lifeLinkColumn    = 3
)

// measureLife lets Weir and restic take turns with a VM's disk. Each turn has an empty network
// namespace, so the job needs root.
func measureLife(ctx context.Context, o options) (string, error) {
	benchmarks := []string{"Life", "Restic"}
	turns, err := takeTurns(o.rounds, len(benchmarks), func(i int) (lifeTurn, error) {
		benchmark := goBenchmark("./tests/bench/life", benchmarks[i], "-benchtime=1x", fmt.Sprint("-mib=", o.imageMiB))
		out, err := runAtRoot(ctx, slices.Concat([]string{"unshare", "--net"}, benchmark))
		fmt.Print(out)
		return tableRows(out), err
	})
	if err != nil {
		return "", err
	}

	var b strings.Builder
	fmt.Fprintf(&b, "`go run ./tests/bench -image-mib %d -rounds %d life`, %s\n\n", o.imageMiB, o.rounds, machine())
	if err := writeLifeTable(&b, turns[0], turns[1]); err != nil {
		return "", err
	}

	fmt.Print(b.String())
	return b.String(), nil
}

func writeLifeTable(b *strings.Builder, weir, restic []lifeTurn) error {
	head(b, "step", "seconds", "÷ restic", "link, MiB")

	for _, step := range lifeSteps {
		seconds, err := lifeFigures(weir, step.weir, lifeSecondsColumn)
		if err != nil {
			return err
		}

		toRestic := noFigure
		if step.restic != "" {
			peer, err := lifeFigures(restic, step.restic, lifeSecondsColumn)
			if err != nil {
				return err
			}
			toRestic = ratio(seconds, peer, itself)
		}

		link := noFigure
		if weir[0][step.weir][lifeLinkColumn] != noFigure {
			mib, err := lifeFigures(weir, step.weir, lifeLinkColumn)
			if err != nil {
				return err
			}
			link = fmt.Sprintf("%.2f", median(mib))
		}

		row(b, []string{step.weir, spread("%.1f", seconds), toRestic, link})
	}

	return nil
}

// lifeFigures returns one cell of each turn.
func lifeFigures(turns []lifeTurn, step string, column int) ([]float64, error) {
	figures := make([]float64, len(turns))
	for i, t := range turns {
		if len(t[step]) <= lifeLinkColumn {
			return nil, fmt.Errorf("the benchmark printed no row %q; it needs root, libvirt and restic", step)
		}
		var err error
		if figures[i], err = strconv.ParseFloat(t[step][column], 64); err != nil {
			return nil, fmt.Errorf("%s: %w", step, err)
		}
	}
	return figures, nil
}
