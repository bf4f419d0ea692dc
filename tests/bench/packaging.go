package main

import (
	"bytes"
	"context"
	"fmt"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/codec"
	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/tests/wire"
)

// patchFromXFS is the size in KiB of each step on XFS with zstd --patch-from and the whole old
// image in memory. It was measured once, offline. The variable reference has the figures for ext4.
var patchFromXFS = map[string]float64{
	"01-touch": 210, "02-chmod": 190, "03-edit": 105, "04-inplace": 103, "05-sqlite-update": 138, "06-sqlite-checkpoint": 99,
	"07-pgbench": 1062, "08-pg-checkpoint": 1161, "09-log": 156, "10-log": 155, "11-git": 5080, "12-copy": 444,
	"13-random": 29402, "14-delete": 189,
}

// variant is one encoder configuration, with its totals over all steps.
type variant struct {
	name    string
	opt     codec.Options
	restart restart
	enc     *codec.Encoder
	wire    int64 // bytes sent for all steps except the incompressible one
	host    int64
	work    time.Duration // processor time
	bytes   int64         // bytes sent for the latest step
	saved   []byte        // the index file
}

// restart says what a variant simulates before each step.
type restart int

const (
	noRestart    restart = iota
	cleanRestart         // the index is saved and loaded
	crash                // the index is loaded as it was saved before the first step
	lostIndex            // the index is empty, and covers 32 MiB when the step is packaged
)

func variants() []*variant {
	list := []*variant{{name: "0.1 % index", opt: codec.Options{IndexBytes: packagedBytes / 1024}}}
	for _, s := range []codec.Sensitivity{codec.Fast, codec.Balanced, codec.Thorough} {
		list = append(list, &variant{name: s.String(), opt: codec.Options{Sensitivity: s}})
	}
	return append(list,
		&variant{name: "restarted", restart: cleanRestart, opt: codec.Options{WarmBytes: -1}},
		&variant{name: "crashed", restart: crash, opt: codec.Options{WarmBytes: -1}},
		&variant{name: "index lost", restart: lostIndex})
}

// measurePackaging runs the wire workload on file system images and packages each step's changes in
// several ways: at each sensitivity, with an index limited to a thousandth of the volume, and as a
// gateway would just after a start.
func measurePackaging(ctx context.Context, o options) (string, error) {
	var b strings.Builder
	fmt.Fprintf(&b, "`go run ./tests/bench packaging`, %s\n", machine())
	for _, kind := range []string{"ext4", "xfs"} {
		if !strings.Contains(kind, o.cells) {
			continue
		}
		if err := packagingTable(ctx, &b, kind); err != nil {
			return "", fmt.Errorf("%s: %w", kind, err)
		}
	}
	return b.String(), nil
}

func packagingTable(ctx context.Context, b *strings.Builder, kind string) error {
	list := variants()
	head := []string{kind, "changed, KiB"}
	for _, v := range list {
		head = append(head, v.name+", KiB")
	}

	b.WriteString("\n")
	row(b, append(head, "patch-from, KiB"))
	b.WriteString("|---|" + strings.Repeat("---:|", len(head)) + "\n")

	var changed int64
	var patch float64
	err := eachImageStep(ctx, kind, wire.New, func(step string, c codec.VolumeChange) error {
		if err := packageStep(ctx, list, step, c); err != nil {
			return err
		}

		n := changedBytes(c)
		p := reference[step][1]
		if kind == "xfs" {
			p = patchFromXFS[step]
		}
		if step != wire.Incompressible {
			changed, patch = changed+n, patch+p
		}

		printFigures(step, n, list, p, func(v *variant) int64 { return v.bytes })
		return nil
	})
	if err != nil {
		return err
	}

	row(b, printFigures("sum without "+wire.Incompressible, changed, list, patch, func(v *variant) int64 { return v.wire }))
	line := []string{"of patch-from", ""}
	for _, v := range list {
		line = append(line, fmt.Sprintf("%.3f", float64(v.wire)/1024/patch))
	}

	row(b, append(line, "1"))
	line = []string{"all steps, MB of changed blocks a second of one core", ""}
	for _, v := range list {
		line = append(line, fmt.Sprintf("%.0f", float64(v.host)/1e6/v.work.Seconds()))
	}

	row(b, append(line, ""))
	fmt.Println(strings.Join(line, "  "))
	return nil
}

// printFigures prints the figures of one step, or the totals, and returns them as table cells.
func printFigures(name string, changed int64, list []*variant, patch float64, of func(*variant) int64) []string {
	line := []string{name, fmt.Sprint(changed / 1024)}
	for _, v := range list {
		line = append(line, fmt.Sprintf("%.1f", float64(of(v))/1024))
	}
	line = append(line, fmt.Sprintf("%.0f", patch))
	fmt.Println(strings.Join(line, "  "))
	return line
}

// packageStep packages one step with every variant.
func packageStep(ctx context.Context, list []*variant, step string, c codec.VolumeChange) error {
	for _, v := range list {
		if err := v.encode(ctx, c); err != nil {
			return fmt.Errorf("%s: %w", v.name, err)
		}
		if step != wire.Incompressible {
			v.wire += v.bytes
		}
	}
	return nil
}

// prepare gives v the encoder for the next step. Before the first step, the index covers all old
// content.
func (v *variant) prepare(ctx context.Context, volumes []codec.VolumeChange) (err error) {
	if v.enc == nil && v.restart != lostIndex {
		v.enc = codec.NewEncoder(v.opt)
		if err := v.enc.Prepare(ctx, volumes); err != nil {
			return err
		}
	}

	if v.restart == cleanRestart || v.restart == crash && v.saved == nil {
		v.saved = v.saved[:0]
		for w, more := v.enc.SaveIndex(ident.Point{}), true; more; {
			if v.saved, more, err = w.Next(v.saved); err != nil {
				return err
			}
		}
	}

	if v.restart != noRestart {
		v.enc = codec.NewEncoder(v.opt)
	}
	if v.saved != nil {
		_, err = v.enc.LoadIndex(bytes.NewReader(v.saved), volumes, ident.Point{})
	}
	return err
}

// encode packages one epoch.
func (v *variant) encode(ctx context.Context, c codec.VolumeChange) error {
	ch := []codec.VolumeChange{c}
	if err := v.prepare(ctx, ch); err != nil {
		return err
	}

	v.bytes = 0
	begin, err := processTime()
	if err != nil {
		return err
	}

	_, err = v.enc.Encode(ctx, ch, func(p pack.Pack) error { v.bytes += int64(len(p.Bytes)); return nil })
	if err != nil {
		return err
	}

	v.enc.Accept()
	end, err := processTime()
	v.work, v.host = v.work+end-begin, v.host+changedBytes(c)
	return err
}

// processTime returns the CPU time of the whole process, because an epoch is packaged on several
// threads.
func processTime() (time.Duration, error) {
	var t unix.Timespec
	err := unix.ClockGettime(unix.CLOCK_PROCESS_CPUTIME_ID, &t)
	return time.Duration(t.Nano()), err
}
