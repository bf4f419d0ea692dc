package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/weirstor/weir/tests/harness"
)

// databaseSeconds is the default of -seconds for a databaseJob.
const databaseSeconds = 180

// databaseJob is a table whose rows take minutes each. For such a job, -cell is a regular
// expression, and the file of -out keeps the other rows of the same commit and processor. The job
// runs in a network of its own, and needs root.
type databaseJob struct {
	name    string
	method  func(options) string // begins the line above the table
	columns []string
	rows    []databaseRow
}

type databaseRow struct {
	name    string
	measure func(ctx context.Context, o options) (figures []string, err error)
}

func (j databaseJob) run(ctx context.Context, o options) (string, error) {
	o, err := withDatabaseDefaults(o)
	if err != nil {
		return "", err
	}

	pattern, err := regexp.Compile(o.cells)
	if err != nil {
		return "", fmt.Errorf("-cell: %w", err)
	}

	selected := slices.DeleteFunc(slices.Clone(j.rows), func(r databaseRow) bool { return !pattern.MatchString(r.name) })
	if len(selected) == 0 {
		return "", fmt.Errorf("no case matches %q", o.cells)
	}

	table, err := inNetwork(ctx, o, j.name, func(ctx context.Context, o options, network *harness.Network) (string, error) {
		o.network = network
		return j.measure(ctx, o, selected)
	})
	if err != nil || o.out == "" {
		return table, err
	}

	earlier, err := readSection(o.out, j.name)
	return j.table(o, mergeRows(earlier, table)), err
}

// mergeRows returns the rows of table, and the other rows of earlier if they have the same origin.
func mergeRows(earlier, table string) map[string][]string {
	if !strings.Contains(earlier, origin()) {
		return tableRows(table)
	}

	rows := tableRows(earlier)
	maps.Copy(rows, tableRows(table))
	return rows
}

// withDatabaseDefaults checks that the programs are installed, and sets the defaults of -seconds
// and -images.
func withDatabaseDefaults(o options) (options, error) {
	for _, program := range []string{"sysbench", "mariadbd", "mkfs.btrfs"} {
		if _, err := exec.LookPath(program); err != nil {
			return o, fmt.Errorf("%w; to install it, run: tests/install.sh tests/bench/packages.txt", err)
		}
	}

	if !o.secondsGiven {
		o.seconds = databaseSeconds
	}

	if o.images == "" {
		root, err := harness.Root()
		if err != nil {
			return o, err
		}
		o.images = filepath.Join(root, "build", "bench")
	}

	return o, os.MkdirAll(o.images, 0o755)
}

func (j databaseJob) measure(ctx context.Context, o options, selected []databaseRow) (string, error) {
	rows := map[string][]string{}
	for _, r := range selected {
		figures, err := r.measure(ctx, o)
		if err != nil {
			return "", fmt.Errorf("%s: %w", r.name, err)
		}
		rows[r.name] = append([]string{r.name}, figures...)
		fmt.Fprintln(os.Stderr, strings.Join(rows[r.name], " | "))
	}
	return j.table(o, rows), nil
}

func (j databaseJob) table(o options, rows map[string][]string) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s, %s\n\n", j.method(o), machine())
	head(&b, j.columns...)
	for _, r := range j.rows {
		if len(rows[r.name]) == len(j.columns) {
			row(&b, rows[r.name])
		}
	}

	return b.String()
}

// tableRows returns the cells of each row of a Markdown table, by its first cell.
func tableRows(text string) map[string][]string {
	rows := map[string][]string{}
	for line := range strings.Lines(text) {
		if strings.HasPrefix(line, "| ") {
			cells := strings.Split(strings.Trim(line, "| \n"), " | ")
			rows[cells[0]] = cells
		}
	}
	return rows
}

// withSlowLink has the kernel limit the link between the sites during work. Weir is not told the
// rate.
func withSlowLink(ctx context.Context, o options, kbit int, work func(context.Context) error) error {
	if err := o.network.Throttle(ctx, secondaryMachine, kbit); err != nil {
		return err
	}
	return errors.Join(work(ctx), o.network.Unthrottle(ctx, secondaryMachine))
}
