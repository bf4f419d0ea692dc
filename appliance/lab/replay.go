package lab

import (
	"fmt"
	"os"
	"time"

	"github.com/weirstor/weir/classify/engine"
	"github.com/weirstor/weir/classify/trace"
	"github.com/weirstor/weir/replicate/codec"
)

// readTraces reads trace files and concatenates them.
func readTraces(paths []string) (*trace.Trace, error) {
	all := &trace.Trace{Complete: true}
	for _, path := range paths {
		f, err := os.Open(path)
		if err != nil {
			return nil, err
		}
		t, err := trace.Read(f)
		_ = f.Close() // read only
		if err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		all.Runs, all.Columns, all.Epochs = append(all.Runs, t.Runs...), append(all.Columns, t.Columns...), append(all.Epochs, t.Epochs...)
		all.Dropped, all.Complete = all.Dropped+t.Dropped, all.Complete && t.Complete
	}

	return all, nil
}

// Replayed holds the cost of a recorded workload under alternative strategies.
type Replayed struct {
	Prices
	Epochs   int     `json:"epochs"`
	Runs     []Price `json:"runs"`    // cost by match search strategy: literals and tokens before they share a stream
	Columns  []Price `json:"columns"` // cost by compression strategy for columns
	Dropped  int64   `json:"dropped"`
	Complete bool    `json:"complete"` // false if a trace was truncated
}

// Replay computes the cost of traces as whole blocks, as actually sent, and under other strategies
// for each decision. Traces contain no data, so only Images can compare with zstd --patch-from.
//
// model is the path of a model file, or "" for the built-in model.
func Replay(model string, paths []string) (*Replayed, error) {
	m, err := modelOf(model)
	if err != nil {
		return nil, err
	}

	t, err := readTraces(paths)
	if err != nil {
		return nil, err
	}

	r := &Replayed{Epochs: len(t.Epochs), Dropped: t.Dropped, Complete: t.Complete}
	var fixed []codec.FixedCost
	sent := Price{Way: "weir, as it was sent"}
	for _, e := range t.Epochs {
		r.Changed += e.Changed
		sent.Bytes += e.Wire
		for i, f := range e.Fixed {
			if i == len(fixed) {
				fixed = append(fixed, codec.FixedCost{BlockBytes: f.BlockBytes})
			}
			fixed[i].Raw, fixed[i].Zstd = fixed[i].Raw+f.Raw, fixed[i].Zstd+f.Zstd
		}
	}

	r.fixed(fixed)
	r.Rows = append(r.Rows, sent)
	r.Runs = priceAnswers(&engine.SearchQuestion, t.Runs, func(s engine.Sensitivity, x []float32) int {
		return int(m.Search(s, (*engine.Run)(x)))
	})

	r.Columns = priceAnswers(&engine.SqueezeQuestion, t.Columns, func(s engine.Sensitivity, x []float32) int {
		return int(m.Squeeze(s, (*engine.Column)(x)))
	})

	return r, nil
}

// priceAnswers sums the cost of the samples for the oracle, the model and each fixed answer.
func priceAnswers(q *engine.Question, samples []engine.Sample, answer func(engine.Sensitivity, []float32) int) (rows []Price) {
	rows = append(rows, Price{Way: "fewest bytes of all"})
	for s := range engine.NumSensitivities {
		rows = append(rows, Price{Way: "model, " + s.String()})
	}

	for _, a := range q.Answers {
		rows = append(rows, Price{Way: "always " + a})
	}

	for _, x := range samples {
		best, all := x.Outcomes[0], int64(0)
		for i, o := range x.Outcomes {
			if o.Bytes < best.Bytes {
				best = o
			}
			all += o.Work
			rows[1+int(engine.NumSensitivities)+i].add(o.Bytes, o.Work)
		}

		rows[0].add(best.Bytes, all)
		for s := range engine.NumSensitivities {
			o := x.Outcomes[answer(s, x.Features)]
			rows[1+s].add(o.Bytes, o.Work)
		}
	}

	return rows
}

func (p *Price) add(bytes, work int64) {
	p.Bytes += bytes
	p.Work += time.Duration(work)
}

// modelOf loads the model at path, or returns the built-in one if path is empty.
func modelOf(path string) (*engine.Model, error) {
	if path == "" {
		return engine.Shipped(), nil
	}
	return engine.Load(path)
}
