package lab

import (
	"context"
	"fmt"
	"io"
	"text/tabwriter"
	"time"

	"github.com/weirstor/weir/appliance/lab/tagging"
	"github.com/weirstor/weir/classify/engine"
	"github.com/weirstor/weir/replicate/codec"
)

// Row is the cost of one decision strategy on workloads that were not used for training.
type Row struct {
	Name        string             `json:"name"`
	Sensitivity engine.Sensitivity `json:"sensitivity"`
	Kind        string             `json:"kind" enum:"oracle,model,rule,single"`
	Host        int64              `json:"host_bytes"`
	Wire        int64              `json:"wire_bytes"`
	Raw         int64              `json:"raw_bytes"`   // incompressible part of Wire
	Work        time.Duration      `json:"work_ns"`     // processor time of one core
	OverOracle  float64            `json:"over_oracle"` // wire bytes in excess of the oracle's, as a fraction of the oracle's
	OverRest    float64            `json:"over_rest"`   // like OverOracle, but without the oracle's incompressible bytes
	OfOracle    float64            `json:"of_oracle"`   // processor time, as a fraction of the oracle's
}

// Evaluation compares a model with an oracle that tries every option, and with fixed rules that
// always choose the same.
type Evaluation struct {
	Model  string              `json:"model"`
	Rows   []Row               `json:"rows"`
	Scenes map[string][2]int64 `json:"scenes"` // wire bytes of the oracle and of the model at Balanced
	order  []string
	Seeds  int `json:"seeds"`
	Rounds int `json:"rounds"`

	Tags *tagging.Evaluation `json:"tags,omitempty"`
}

// Evaluate evaluates m on generated volumes whose seeds differ from those that Generated uses for
// training.
func Evaluate(ctx context.Context, m *engine.Model, seeds, rounds int, report func(done, total int)) (*Evaluation, error) {
	e := &Evaluation{Model: m.Name, Scenes: make(map[string][2]int64), Seeds: seeds, Rounds: rounds}
	rows := e.plan(m)
	all := make([]sceneCosts, len(rows))
	for t := range judgeTimes { // interleaved, so that a load spike does not distort only one row
		for i, r := range rows {
			if report != nil {
				report(t*len(rows)+i, judgeTimes*len(rows))
			}
			if err := all[i].play(ctx, seeds, rounds, r.opt); err != nil {
				return nil, fmt.Errorf("%s: %w", r.row.Name, err)
			}
		}
	}

	for i, r := range rows {
		row := r.row
		for k, c := range all[i].costs {
			row.Host, row.Wire, row.Raw, row.Work = row.Host+c.host, row.Wire+c.wire, row.Raw+c.raw, row.Work+c.work
			e.note(all[i].names[k], row, c.wire)
		}
		e.Rows = append(e.Rows, row)
	}

	for i := range e.Rows {
		r := &e.Rows[i]
		r.OverOracle = float64(r.Wire)/float64(e.Rows[0].Wire) - 1
		r.OverRest = float64(r.Wire-e.Rows[0].Raw)/float64(e.Rows[0].Wire-e.Rows[0].Raw) - 1
		r.OfOracle = float64(r.Work) / float64(e.Rows[0].Work)
	}

	return e, nil
}

// planned is a row that is to be measured.
type planned struct {
	row Row
	opt codec.Options
}

// plan lists the strategies to compare, starting with the oracle.
func (e *Evaluation) plan(m *engine.Model) (list []planned) {
	list = append(list, planned{Row{Name: "oracle: everything tried", Kind: "oracle"}, codec.Options{Model: m, TryAll: true}})
	for _, s := range []engine.Sensitivity{engine.Fast, engine.Balanced, engine.Thorough} {
		list = append(list, planned{Row{
			Name:        "model, " + s.String(),
			Kind:        "model",
			Sensitivity: s,
		}, codec.Options{Model: m, Sensitivity: s}})
	}

	for a := range engine.NumSearch {
		for b := engine.SqueezeS2; b < engine.NumSqueeze; b++ {
			kind := "rule"
			if a == engine.SearchPlain {
				kind = "single"
			}
			f := engine.Fixed(a, b)
			list = append(list, planned{Row{Name: f.Name, Kind: kind}, codec.Options{Model: f}})
		}
	}

	return list
}

// note adds wire to the scene's total, if r is the oracle or the model at Balanced.
func (e *Evaluation) note(scene string, r Row, wire int64) {
	at := 0
	switch {
	case r.Kind == "model" && r.Sensitivity == engine.Balanced:
		at = 1
	case r.Kind != "oracle":
		return
	}

	v, ok := e.Scenes[scene]
	if !ok {
		e.order = append(e.order, scene)
	}

	v[at] += wire
	e.Scenes[scene] = v
}

// BestRule returns the fixed rule with the fewest wire bytes among those within the processor time
// limit, or false if there is none.
func (e *Evaluation) BestRule(limit time.Duration) (best Row, ok bool) {
	for _, r := range e.Rows {
		if (r.Kind == "rule" || r.Kind == "single") && r.Work <= limit && (!ok || r.Wire < best.Wire) {
			best, ok = r, true
		}
	}
	return best, ok
}

// CheapestRule returns the fixed rule with the least processor time among those that send at most
// wire bytes, or false if there is none.
func (e *Evaluation) CheapestRule(wire int64) (best Row, ok bool) {
	for _, r := range e.Rows {
		if (r.Kind == "rule" || r.Kind == "single") && r.Wire <= wire && (!ok || r.Work < best.Work) {
			best, ok = r, true
		}
	}
	return best, ok
}

// Print writes the evaluation as a table.
func (e *Evaluation) Print(out io.Writer) error {
	if e.Tags != nil {
		if err := e.Tags.Print(out); err != nil || len(e.Rows) == 0 {
			return err
		}
		fmt.Fprintln(out)
	}

	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintf(w, "model: %s\n\nDECIDES\tWIRE, KiB\tOVER ORACLE\tWITHOUT RAW\tCPU\tOF ORACLE'S\tMB/s\n", e.Model)
	for _, r := range e.Rows {
		fmt.Fprintf(w, "%s\t%d\t%+.1f %%\t%+.1f %%\t%.2f s\t%.2f\t%.0f\n", r.Name, r.Wire/1024, 100*r.OverOracle, 100*r.OverRest, r.Work.Seconds(),
			r.OfOracle, float64(r.Host)/1e6/r.Work.Seconds())
	}

	for _, r := range e.Rows {
		if r.Kind != "model" {
			continue
		}
		if best, ok := e.BestRule(r.Work + r.Work/50); ok {
			fmt.Fprintf(w, "\n%s: the best rule at the same CPU is %q with %d KiB: the model sends %.1f %% less, %.1f %% of all but raw bytes",
				r.Name, best.Name, best.Wire/1024, 100*(1-float64(r.Wire)/float64(best.Wire)),
				100*(1-float64(r.Wire-e.Rows[0].Raw)/float64(best.Wire-e.Rows[0].Raw)))
		}
	}

	for _, r := range e.Rows {
		if r.Kind != "model" {
			continue
		}
		if best, ok := e.CheapestRule(r.Wire + r.Wire/1000); ok {
			fmt.Fprintf(w, "\n%s: the cheapest rule with no more bytes, but for a thousandth, is %q: the model takes %.2f of its CPU", r.Name, best.Name,
				float64(r.Work)/float64(best.Work))
		} else {
			fmt.Fprintf(w, "\n%s: no rule has as few bytes", r.Name)
		}
	}

	fmt.Fprint(w, "\n\nSCENE\tORACLE, KiB\tMODEL, KiB\n")
	for _, s := range e.order {
		fmt.Fprintf(w, "%s\t%d\t%d\n", s, e.Scenes[s][0]/1024, e.Scenes[s][1]/1024)
	}

	return w.Flush()
}
