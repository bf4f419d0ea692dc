package main

import (
	"context"
	"fmt"
	"strings"

	"github.com/weirstor/weir/appliance/lab"
	"github.com/weirstor/weir/classify/engine"
	"github.com/weirstor/weir/replicate/codec"
	"github.com/weirstor/weir/tests/wire"
)

// measureClassifier packages the wire and night workloads with the built-in model and with every fixed rule. The model is
// trained on generated volumes only, so it has seen neither workload.
func measureClassifier(ctx context.Context, o options) (string, error) {
	var b strings.Builder
	fmt.Fprintf(&b, "`go run ./tests/bench classifier`, %s\n", machine())
	for _, w := range []struct {
		name string
		open newWorkload
	}{{"wire", wire.New}, {"night", wire.Night}} {
		if !strings.Contains(w.name, o.cells) {
			continue
		}
		if err := classifierTable(ctx, &b, w.name, w.open); err != nil {
			return "", fmt.Errorf("%s: %w", w.name, err)
		}
	}
	return b.String(), nil
}

// classifierTable prints the cost of every rule at the sensitivity balanced, and adds the best ones to b.
func classifierTable(ctx context.Context, b *strings.Builder, name string, open newWorkload) error {
	list := []*variant{{name: "warm-up"}, {name: "the trained model"}} // the first variant of each step finds cold caches
	for search := range engine.NumSearch {
		for squeeze := engine.SqueezeS2; squeeze < engine.NumSqueeze; squeeze++ {
			rule := engine.Fixed(search, squeeze)
			list = append(list, &variant{name: rule.Name, opt: codec.Options{Model: rule}})
		}
	}
	err := eachImageStep(ctx, "ext4", open, func(step string, c codec.VolumeChange) error { return packageStep(ctx, list, step, c) })
	if err != nil {
		return err
	}
	var rules lab.Evaluation
	for _, v := range list[2:] {
		fmt.Printf("%s  %.1f KiB  %.2f s\n", v.name, float64(v.wire)/1024, v.work.Seconds())
		rules.Rows = append(rules.Rows, lab.Row{Name: v.name, Kind: "rule", Wire: v.wire, Work: v.work})
	}
	model := lab.Row{Name: list[1].name, Wire: list[1].wire, Work: list[1].work}
	b.WriteString("\n")
	row(b, []string{name + " workload", "KiB", "CPU, s", "bytes ÷ the model's", "CPU ÷ the model's"})
	b.WriteString("|---|---:|---:|---:|---:|\n")
	add := func(role string, r lab.Row) {
		line := []string{role + r.Name, fmt.Sprintf("%.1f", float64(r.Wire)/1024), fmt.Sprintf("%.2f", r.Work.Seconds()),
			fmt.Sprintf("%.3f", float64(r.Wire)/float64(model.Wire)), fmt.Sprintf("%.2f", float64(r.Work)/float64(model.Work))}
		row(b, line)
		fmt.Println(strings.Join(line, "  "))
	}
	add("", model)
	if r, ok := rules.BestRule(model.Work); ok {
		add("fewest bytes in no more time: ", r)
	}
	if r, ok := rules.CheapestRule(model.Wire); ok {
		add("least time for no more bytes: ", r)
	}
	return nil
}
