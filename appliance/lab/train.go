package lab

import (
	"context"
	"fmt"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/lab/tagging"
	"github.com/weirstor/weir/classify/engine"
	"github.com/weirstor/weir/replicate/codec"
)

// The training parameters of the built-in model.
const (
	TrainSeeds  = 6   // number of training volumes
	TrainRounds = 2   // rounds of all scenes per volume
	judgeSeed   = 100 // first seed of the evaluation volumes
)

// Samples collects the training samples that an Encoder records.
type Samples struct {
	Runs, Columns []engine.Sample
}

// RunSample implements engine.Recorder.
func (s *Samples) RunSample(x *engine.Run, out *[engine.NumSearch]engine.Outcome) {
	s.Runs = append(s.Runs, engine.Sample{Features: append([]float32(nil), x[:]...), Outcomes: append([]engine.Outcome(nil), out[:]...)})
}

// ColumnSample implements engine.Recorder.
func (s *Samples) ColumnSample(x *engine.Column, out *[engine.NumSqueeze]engine.Outcome) {
	s.Columns = append(s.Columns, engine.Sample{Features: append([]float32(nil), x[:]...), Outcomes: append([]engine.Outcome(nil), out[:]...)})
}

// Generated returns training samples from the volumes generated with seeds 1 to seeds. The result
// is deterministic. If report is not nil, it receives the progress.
//
// One feature is the gain of recent runs, which depends on earlier decisions. So the first half of
// the volumes is packaged with every search, and the second half with a model trained on the first.
func Generated(ctx context.Context, seeds, rounds int, report func(done, total int)) (*Samples, error) {
	s := &Samples{}
	model := engine.Fixed(engine.SearchInner, engine.SqueezeNormal)
	for seed := 1; seed <= seeds; seed++ {
		if seed == seeds/2+1 {
			model = engine.Train("half", s.Runs, s.Columns)
		}
		if report != nil {
			report(seed-1, seeds)
		}
		opt := codec.Options{Model: model, Recorder: s}
		if err := play(ctx, uint64(seed), allScenes(), rounds, opt, func(string, cost) {}); err != nil {
			return nil, fmt.Errorf("volume of seed %d: %w", seed, err)
		}
	}

	return s, nil
}

// TrainOptions select the data for training and evaluation.
type TrainOptions struct {
	Traces        []string // trace files; if empty, workloads are generated
	Writes        string   // directory of recordings on which the tags are trained; if empty, the built-in trees are kept
	JudgeWrites   string   // directory of recordings on which the tags are evaluated; may be empty
	Seeds, Rounds int      // of generated workloads
	JudgeSeeds    int      // number of evaluation volumes; 0: no evaluation
	Report        func(api.Progress)
}

// Train trains a model and evaluates it. If judged is not empty, Train skips the training and loads
// that model file, or the built-in model for "shipped". The trees for tags are still trained if
// o.Writes is set.
func Train(ctx context.Context, o TrainOptions, judged string) (*engine.Model, *Evaluation, error) {
	m, err := o.model(ctx, judged)
	if err == nil && o.Writes != "" {
		m, err = tagging.Train(ctx, m, o.Writes)
	}
	if err != nil || o.JudgeSeeds == 0 && o.JudgeWrites == "" {
		return m, nil, err
	}

	e := &Evaluation{Model: m.Name}
	if o.JudgeSeeds != 0 {
		e, err = Evaluate(ctx, m, o.JudgeSeeds, 1, o.reporter("judging"))
	}
	if err == nil && o.JudgeWrites != "" {
		e.Tags, err = tagging.Evaluate(ctx, m, o.JudgeWrites)
	}
	return m, e, err
}

func (o *TrainOptions) model(ctx context.Context, judged string) (*engine.Model, error) {
	switch {
	case judged == "shipped":
		return engine.Shipped(), nil
	case judged != "":
		return engine.Load(judged)
	}

	if len(o.Traces) > 0 {
		t, err := readTraces(o.Traces)
		if err != nil {
			return nil, err
		}
		if len(t.Runs) == 0 || len(t.Columns) == 0 {
			return nil, fmt.Errorf("%w: the traces hold %d runs and %d columns: record while hosts write", api.ErrInvalid, len(t.Runs), len(t.Columns))
		}
		return engine.Train(fmt.Sprintf("traces: %d runs, %d columns", len(t.Runs), len(t.Columns)), t.Runs, t.Columns), nil
	}

	s, err := Generated(ctx, o.Seeds, o.Rounds, o.reporter("generating"))
	if err != nil {
		return nil, err
	}

	name := fmt.Sprintf("generated volumes 1 to %d, %d rounds: %d runs, %d columns", o.Seeds, o.Rounds, len(s.Runs), len(s.Columns))
	return engine.Train(name, s.Runs, s.Columns), nil
}

func (o *TrainOptions) reporter(what string) func(done, total int) {
	if o.Report == nil {
		return nil
	}
	return func(done, total int) {
		o.Report(api.Progress{What: what, Done: int64(done), Total: int64(total), Unit: "volumes"})
	}
}
