package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"os"

	"github.com/weirstor/weir/tests/truth"
)

// Paths of the recipe and the table, relative to the repository's root.
const (
	recipePath = "replicate/codec/tight/learned.txt"
	tablePath  = "replicate/codec/tight/learned.bin"
)

func main() {
	recording := flag.Bool("record", false, "print the frames of changes to new file systems")
	flag.Parse()
	run := build
	if *recording {
		run = func() error { return record(context.Background(), os.Stdout) }
	}
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "learned:", err)
		os.Exit(1)
	}
}

// build regenerates the table from the recipe.
func build() error {
	text, err := os.ReadFile(recipePath)
	if err != nil {
		return err
	}
	table, err := parse(string(text))
	if err != nil {
		return fmt.Errorf("%s: %w", recipePath, err)
	}
	return os.WriteFile(tablePath, table, 0o644)
}

// record prints the frame of each change from truth.Fields that results in a short pack.
func record(ctx context.Context, out io.Writer) error {
	dir, err := os.MkdirTemp("", "weir-learned-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }() // any leftovers are only in the temporary directory

	for _, kind := range []string{"ext4", "xfs"} {
		fields, err := truth.Fields(ctx, kind, dir)
		if err != nil {
			return err
		}

		for _, f := range fields {
			for _, p := range f.Packs {
				runs, err := runsOf(p)
				if err != nil {
					return fmt.Errorf("%s: %s: %w", kind, f.Name, err)
				}
				if len(runs) > 0 {
					fmt.Fprint(out, frameText(kind+": "+f.Name, runs))
				}
			}
		}
	}

	return nil
}
