package main

import (
	"context"
	"fmt"
	"strings"

	"github.com/weirstor/weir/classify/engine"
	"github.com/weirstor/weir/replicate/codec"
	"github.com/weirstor/weir/tests/wire"
)

const fillBytes = 192 << 20 // size of the large epoch

// strategies returns the built-in model and the fixed rules, all at the sensitivity balanced. Rules
// that do not use the index send several times as many bytes, and are left out. The first entry
// only warms the caches for the others.
func strategies() []*variant {
	list := []*variant{{name: "warm-up", opt: codec.Options{Model: engine.Fixed(engine.SearchIndex, engine.SqueezeS2)}}, {name: "the trained model"}}
	for _, search := range []engine.Search{engine.SearchInner, engine.SearchIndex} {
		for _, squeeze := range []engine.Squeeze{engine.SqueezeMost, engine.SqueezeHigh, engine.SqueezeNormal, engine.SqueezeSplit} {
			rule := engine.Fixed(search, squeeze)
			list = append(list, &variant{name: rule.Name, opt: codec.Options{Model: rule}})
		}
	}
	return list
}

// measureClassifier compares the built-in model with fixed rules on the wire workload, on the
// numbered steps of the night workload, and on one large epoch. The model is trained on generated
// volumes only, so it has seen none of them.
func measureClassifier(ctx context.Context) (string, error) {
	steps, night, fill := strategies(), strategies(), strategies()
	err := eachImageStep(ctx, "ext4", wire.New, func(step string, c codec.VolumeChange) error {
		if fill[0].enc == nil {
			if err := packageFill(ctx, fill, c); err != nil {
				return err
			}
		}
		return packageStep(ctx, steps, step, c)
	})
	if err != nil {
		return "", err
	}

	err = eachImageStep(ctx, "ext4", wire.Night, func(step string, c codec.VolumeChange) error {
		if wire.IsUpdate(step) {
			return nil
		}
		return packageStep(ctx, night, step, c)
	})
	if err != nil {
		return "", err
	}

	var b strings.Builder
	fmt.Fprintf(&b, "`go run ./tests/bench classifier`, %s\n\n", machine())
	row(&b, []string{"KiB sent (CPU, s)", "wire workload", "night workload", "one large epoch"})
	b.WriteString("|---|---:|---:|---:|\n")

	for i := 1; i < len(steps); i++ {
		line := []string{steps[i].name}
		for _, v := range []*variant{steps[i], night[i], fill[i]} {
			line = append(line, fmt.Sprintf("%d (%.1f)", v.wire/1024, v.work.Seconds()))
		}
		row(&b, line)
		fmt.Println(strings.Join(line, "  "))
	}

	return b.String(), nil
}

// packageFill packages the first fillBytes of data in the old image of c as one epoch on an empty
// volume.
func packageFill(ctx context.Context, list []*variant, c codec.VolumeChange) error {
	blocks, err := differing(emptyView{}, c.Old.(imageView))
	if err != nil {
		return err
	}
	c.Old, c.New, c.Extents = emptyView{}, c.Old, blocks[:min(len(blocks), fillBytes/4096)]
	return packageStep(ctx, list, "fill", c)
}

// emptyView is a codec.Sparse of zeroes.
type emptyView struct{}

// ReadAt implements codec.View.
func (emptyView) ReadAt(p []byte, _ int64) error {
	clear(p)
	return nil
}

// DataFrom implements codec.Sparse.
func (emptyView) DataFrom(_, end int64) int64 { return end }
