package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/weirstor/weir/tests/harness"
)

// classUse is a variant of Weir that disables one use of write classes. The product has no switch
// for this, so a variant is built with one expression replaced in the source.
type classUse struct {
	name           string
	file, old, new string
	flags          []string // additional gateway flags
}

var classUses = []classUse{
	{name: "as built"},
	{
		name: "epochs of `LargeData` unbounded",
		file: "intercept/merger.go",
		old:  "return !e.Zero() &&",
		new:  "return false &&",
	},
	{
		name: "`LargeData` at the effort of the rest",
		file: "replicate/codec/pieces.go",
		old:  "return p.large > p.bytes/2",
		new:  "return false",
	},
	{
		name: "metadata not first",
		file: "replicate/codec/resume.go",
		old:  "if kind.IsMetadata() {\n\t\t\treturn passMeta",
		new:  "if kind.IsMetadata() {\n\t\t\treturn passData",
	},
	{name: "packaging begins after 14 MiB", flags: []string{"--epoch-bytes", "14MiB"}},
}

// source returns the content of u.file with the replacement applied.
func (u classUse) source(root string) ([]byte, error) {
	b, err := os.ReadFile(filepath.Join(root, u.file))
	if n := strings.Count(string(b), u.old); err == nil && n != 1 {
		err = fmt.Errorf("%s has %q %d times", u.file, u.old, n)
	}
	return []byte(strings.Replace(string(b), u.old, u.new, 1)), err
}

// build makes the binary of u at path.
func (u classUse) build(ctx context.Context, root, path string) error {
	replaced := map[string]string{}
	if u.file != "" {
		b, err := u.source(root)
		if err != nil {
			return err
		}
		if err := os.WriteFile(path+".go", b, 0o600); err != nil {
			return err
		}
		replaced[filepath.Join(root, u.file)] = path + ".go"
	}

	overlay, err := json.Marshal(map[string]any{"Replace": replaced})
	if err != nil {
		return err
	}
	if err := os.WriteFile(path+".json", overlay, 0o600); err != nil {
		return err
	}

	_, err = harness.Run(ctx, "env", "CGO_ENABLED=0", "go", "build", "-C", root, "-trimpath", "-overlay", path+".json", "-o", path, "./cmd/weir")
	return err
}

// measureClasses runs the first sync of the "programs" image with each variant: o.rounds times on
// loopback, and once on a slow link.
func measureClasses(ctx context.Context, o options) (table string, err error) {
	dir, err := os.MkdirTemp("", "weir-bench-")
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()

	root, err := harness.Root()
	if err != nil {
		return "", err
	}

	binary := func(i int) string { return filepath.Join(dir, fmt.Sprint("weir", i)) }
	for i, u := range classUses {
		if err := u.build(ctx, root, binary(i)); err != nil {
			return "", fmt.Errorf("%s: %w", u.name, err)
		}
	}

	turns := func(rounds int, flags ...string) ([][]transfer, error) {
		return takeTurns(rounds, len(classUses), func(i int) (transfer, error) {
			f := firstSync{options: o, flags: slices.Concat(flags, classUses[i].flags)}
			f.idle = 0 // only the rate and the bytes sent are reported
			f.binary = binary(i)
			return carrier{name: classUses[i].name, run: f.run}.turn(ctx, o, imageKinds[0], dir)
		})
	}

	fast, err := turns(o.rounds)
	if err != nil {
		return "", err
	}

	slow, err := turns(1, "--limit", "100Mbit")
	if err != nil {
		return "", err
	}

	var b strings.Builder
	fmt.Fprintf(&b, "`go run ./tests/bench -image-mib %d -rounds %d classes`, %s\n\n", o.imageMiB, o.rounds, machine())
	head(&b, "first sync of programs", "loopback: MB/s", "÷ as built", "MB sent", "100 Mbit/s: MB/s", "MB sent")

	rate := func(t transfer) float64 { return float64(o.imageMiB<<20) / 1e6 * t.rate() }
	for i, u := range classUses {
		row(&b, []string{u.name, spread("%.0f", each(fast[i], rate)), ratio(fast[i], fast[0], rate), megabytes(int64(median(each(fast[i], transfer.onLink)))),
			spread("%.0f", each(slow[i], rate)), megabytes(slow[i][0].sent)})
	}

	fmt.Print(b.String())
	return b.String(), nil
}
