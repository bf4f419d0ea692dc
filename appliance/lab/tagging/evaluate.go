package tagging

import (
	"context"
	"fmt"
	"io"
	"slices"
	"text/tabwriter"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/classify/engine"
)

const (
	closeFactor  = 1.5 // an estimate within this factor of the bytes sent counts as close
	averageDecay = 0.5 // weight of the earlier epochs in the running average
)

// Score compares the tags of a workload with the results of packaging. Writes of zeroes, which need
// no model, are left out.
type Score struct {
	Name            string `json:"name"`
	Bytes           int64  `json:"bytes"`
	Wrong           int64  `json:"wrong_bytes"`            // tagged with another class than the true one
	WrongThresholds int64  `json:"thresholds_wrong_bytes"` // the same for fixed thresholds on the length
	WrongBest       int64  `json:"best_wrong_bytes"`       // the same for the best possible tag of each write

	// For each epoch, the factor by which the tags, and a running average of the bytes sent per
	// byte written, missed the bytes sent.
	Errors        []float64 `json:"estimate_errors"`
	AverageErrors []float64 `json:"average_errors"`
}

// Evaluation holds the scores of a model at the sensitivity balanced.
type Evaluation struct {
	Workloads []Score                                         `json:"workloads"`
	Confusion [classify.NumClasses][classify.NumClasses]int64 `json:"confusion"` // bytes by true class, then by tag
}

// Evaluate evaluates m on the recordings in dir.
func Evaluate(ctx context.Context, m *engine.Model, dir string) (*Evaluation, error) {
	v := &Evaluation{}
	if err := eachWorkload(ctx, dir, func(w *workload) { v.add(m, w) }); err != nil {
		return nil, err
	}
	if len(v.Workloads) == 0 {
		return nil, errNoWrites(dir)
	}
	return v, nil
}

func (v *Evaluation) add(m *engine.Model, w *workload) {
	s, t := Score{Name: w.name}, classify.NewTagger()
	t.SetModel(m, engine.Balanced)

	written, sent := 2.0, 1.0 // the average starts at a half, which the first epoch outweighs
	w.replay(t, 0, func(e *epoch) {
		var estimate int64
		classes := make([][classify.NumClasses]int64, len(e.writes))
		for _, l := range e.labels {
			if l.Zero {
				continue
			}

			estimate += l.Tag.Estimate(l.Len)
			classes[l.write][l.Class] += l.Len
			v.Confusion[l.Class][l.Tag.Class()] += l.Len

			if l.Tag.Class() != l.Class {
				s.Wrong += l.Len
			}
			if byThresholds(l.Tag, e.writes[l.write].Len) != l.Class {
				s.WrongThresholds += l.Len
			}
		}

		n := e.dataBytes()
		s.Bytes, s.WrongBest = s.Bytes+n, s.WrongBest+n
		for _, c := range classes {
			s.WrongBest -= slices.Max(c[:])
		}

		s.Errors = append(s.Errors, factor(float64(estimate), float64(e.sent)))
		s.AverageErrors = append(s.AverageErrors, factor(float64(n)*sent/written, float64(e.sent)))
		written, sent = written*averageDecay+float64(n), sent*averageDecay+float64(e.sent)
	})

	if s.Bytes > 0 {
		v.Workloads = append(v.Workloads, s)
	}
}

// byThresholds is the baseline: it classifies a write of n bytes by its region and its length.
func byThresholds(t classify.Tag, n int64) classify.Class {
	switch {
	case t.Region().IsMetadata():
		return classify.MetadataOnly
	case n <= 16<<10:
		return classify.SmallData
	case n < 64<<10 && !t.Sequential():
		return classify.MediumData
	}
	return classify.LargeData
}

func factor(a, b float64) float64 { return max(a, b, 1) / max(min(a, b), 1) }

func (v *Evaluation) total() Score {
	all := Score{Name: "all"}
	for _, s := range v.Workloads {
		all.Bytes, all.Wrong = all.Bytes+s.Bytes, all.Wrong+s.Wrong
		all.WrongThresholds, all.WrongBest = all.WrongThresholds+s.WrongThresholds, all.WrongBest+s.WrongBest
		all.Errors, all.AverageErrors = append(all.Errors, s.Errors...), append(all.AverageErrors, s.AverageErrors...)
	}
	return all
}

// Print writes the scores and the confusion matrix as tables.
func (v *Evaluation) Print(out io.Writer) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintf(w, "WORKLOAD\tMiB\tWRONG TAGS\tTHRESHOLDS\tBEST\tEPOCHS\tESTIMATE WITHIN %v (90TH PERCENTILE)\tRUNNING AVERAGE\n", closeFactor)

	for _, s := range append(slices.Clone(v.Workloads), v.total()) {
		percent := func(n int64) float64 { return 100 * float64(n) / float64(s.Bytes) }
		fmt.Fprintf(w, "%s\t%.1f\t%.1f %%\t%.1f %%\t%.1f %%\t%d\t%s\t%s\n", s.Name, float64(s.Bytes)/(1<<20),
			percent(s.Wrong), percent(s.WrongThresholds), percent(s.WrongBest), len(s.Errors), summarize(s.Errors), summarize(s.AverageErrors))
	}

	fmt.Fprint(w, "\nTRUE CLASS, KiB TAGGED AS")
	for c := range classify.Class(classify.NumClasses) {
		fmt.Fprintf(w, "\t%v", c)
	}

	for c, row := range v.Confusion {
		fmt.Fprintf(w, "\n%v", classify.Class(c))
		for _, n := range row {
			fmt.Fprintf(w, "\t%d", n>>10)
		}
	}

	fmt.Fprintln(w)
	return w.Flush()
}

// summarize returns the number of close estimates, and the factor that nine in ten do not exceed.
func summarize(factors []float64) string {
	sorted := slices.Sorted(slices.Values(factors))
	within, _ := slices.BinarySearch(sorted, closeFactor)
	return fmt.Sprintf("%d (%.2f)", within, sorted[(9*len(sorted)-1)/10])
}
