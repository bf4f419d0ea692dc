package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"
)

// contest compares the first server with the others. The servers take turns within each cell.
type contest struct {
	command  string     // what follows -seconds and -rounds
	servers  []*process // Weir first
	cells    []string
	load     func(ctx context.Context, p *process, cell int) (requests float64, took time.Duration, err error)
	tolerant bool // a peer that cannot run a cell gets a dash
}

// table runs the contest. It returns the rates with their ratios, and the processor time per
// request.
func (c contest) table(ctx context.Context, o options) (string, error) {
	var rates, costs strings.Builder
	fmt.Fprintf(&rates, "`go run ./tests/bench -seconds %d -rounds %d %s`, %s\n\n", o.seconds, o.rounds, c.command, machine())
	names := make([]string, len(c.servers))
	for i, s := range c.servers {
		names[i] = s.name
	}

	columns := slices.Concat([]string{"requests/s"}, names)
	for _, peer := range names[1:] {
		columns = append(columns, "÷ "+peer)
	}

	if c.servers[0].settle != nil {
		columns = append(columns, "during the load ÷ "+names[1])
	}

	head(&rates, columns...)
	head(&costs, slices.Concat([]string{"processor µs of the server for a request"}, names)...)

	for i, cell := range c.cells {
		if !strings.Contains(cell, o.cells) {
			continue
		}
		figures, err := c.run(ctx, o, i)
		if err != nil {
			return "", fmt.Errorf("%s: %w", cell, err)
		}
		line := c.rateLine(cell, figures)
		fmt.Println(strings.Join(line, "  "))
		row(&rates, line)
		row(&costs, medianLine(cell, "%.1f", figures, figure.getCPU))
	}

	table := rates.String() + "\n" + costs.String()
	fmt.Print(table)
	return table, nil
}

// run returns each server's results, one per round. A server that cannot run the cell has none.
func (c contest) run(ctx context.Context, o options, cell int) ([][]figure, error) {
	broken := make([]bool, len(c.servers))
	figures, err := takeTurns(o.rounds, len(c.servers), func(i int) (figure, error) {
		if broken[i] {
			return figure{}, nil
		}

		s := c.servers[i]
		f, err := s.turn(ctx, func() (float64, time.Duration, error) { return c.load(ctx, s, cell) })
		if err == nil {
			return f, nil
		}
		if !c.tolerant || i == 0 || ctx.Err() != nil {
			return f, fmt.Errorf("%s: %w", s.name, err)
		}

		fmt.Fprintf(os.Stderr, "%s on %s: %v\n", c.cells[cell], s.name, err)
		broken[i] = true
		return figure{}, nil
	})

	for i := range figures {
		if broken[i] {
			figures[i] = nil
		}
	}

	return figures, err
}

func (c contest) rateLine(cell string, figures [][]figure) []string {
	relativeTo := func(peer []figure, get func(figure) float64) string {
		if len(peer) == 0 {
			return noFigure
		}
		return ratio(figures[0], peer, get)
	}

	line := medianLine(cell, "%.0f", figures, figure.getRate)
	for _, peer := range figures[1:] {
		line = append(line, relativeTo(peer, figure.getRate))
	}

	if c.servers[0].settle != nil {
		line = append(line, relativeTo(figures[1], figure.getHostRate))
	}
	return line
}

// noFigure fills a cell that does not apply.
const noFigure = "–"

// medianLine returns a row with the median of each contender.
func medianLine[T any](name, format string, results [][]T, get func(T) float64) []string {
	line := []string{name}
	for _, rounds := range results {
		if len(rounds) == 0 {
			line = append(line, noFigure)
			continue
		}
		line = append(line, fmt.Sprintf(format, median(each(rounds, get))))
	}
	return line
}

// head begins a table whose first column has names, and whose other columns have figures.
func head(b *strings.Builder, columns ...string) {
	row(b, columns)
	b.WriteString("|---" + strings.Repeat("|---:", len(columns)-1) + "|\n")
}

func row(b *strings.Builder, columns []string) {
	fmt.Fprintf(b, "| %s |\n", strings.Join(columns, " | "))
}

// fioContest runs a contest between NBD servers, after it has filled their exports.
func fioContest(ctx context.Context, o options, command string, list []cell, starters ...starter) (table string, err error) {
	err = withServers(ctx, o, starters, func(servers []*process) error {
		c := contest{command: command, servers: servers}
		for _, s := range servers {
			fmt.Println("filling", s.name)
			if err := fill(ctx, s); err != nil {
				return err
			}
		}

		for _, k := range list {
			c.cells = append(c.cells, k.name)
		}

		c.load = func(ctx context.Context, p *process, i int) (float64, time.Duration, error) {
			return fioLoad(ctx, p.uri, list[i], o.seconds)
		}

		table, err = c.table(ctx, o)
		return err
	})
	return table, err
}

// stopAll stops the servers and joins their errors.
func stopAll(servers []*process) error {
	var errs []error
	for _, s := range servers {
		errs = append(errs, s.stop())
	}
	return errors.Join(errs...)
}
