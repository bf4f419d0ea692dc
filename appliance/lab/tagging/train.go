package tagging

import (
	"context"
	"fmt"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/classify/engine"
)

// Train returns a copy of m whose trees for tags are trained on the recordings in dir. The result
// is deterministic.
func Train(ctx context.Context, m *engine.Model, dir string) (*engine.Model, error) {
	var samples []engine.WriteSample
	if err := eachWorkload(ctx, dir, func(w *workload) { samples = append(samples, w.samples()...) }); err != nil {
		return nil, err
	}
	if len(samples) == 0 {
		return nil, errNoWrites(dir)
	}
	return m.TrainWrites(samples), nil
}

func errNoWrites(dir string) error {
	return fmt.Errorf("%s has no recording (*%s) with data after its first %d epochs", dir, suffix, setupEpochs)
}

// samples returns the samples of w, weighted so that every workload counts the same. It replays w
// twice. The second tagger has not seen the setup, like that of a restarted gateway, or of a volume
// that is much larger than its history.
func (w *workload) samples() (samples []engine.WriteSample) {
	var total float64
	for i := setupEpochs; i < len(w.epochs); i++ {
		total += float64(w.epochs[i].dataBytes())
	}

	for _, first := range []int{0, setupEpochs} {
		t := classify.NewTagger()
		w.replay(t, first, func(e *epoch) {
			last := -1
			for _, l := range e.labels {
				if l.Zero {
					continue
				}
				if x := e.writes[l.write]; l.write != last {
					samples, last = append(samples, engine.WriteSample{Features: t.Features(x.Data, x.Off)}), l.write
				}
				s := &samples[len(samples)-1]
				s.Classes[l.Class] += float64(l.Len) / total
				s.Sent += float64(l.Sent) / total
			}
		})
	}

	return samples
}
