package analyze

import (
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/classes"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/lab"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/output"
	"github.com/weirstor/weir/cmd/weir/internal/render"
	"github.com/weirstor/weir/target/shell"
)

// TraceCommand returns weir trace.
func TraceCommand() *cobra.Command {
	r := &cli.Remote{}
	var limit time.Duration
	bytes := config.Size(16 << 20)
	record := &cobra.Command{
		Use:   "record",
		Short: "Record packaging decisions in a file on the gateway",
		Args:  cobra.NoArgs,
		Long: "Records the features of each changed run and column, and the size of every possible encoding. The file contains only\n" +
			"numbers: no content, names or addresses. During the recording, packaging needs several times its usual processor time.",
		Example:     "  weir trace record --for 10m",
		Annotations: cli.Properties{Target: cli.TheGateway}.Annotations(),
		RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, _ []string) (api.TraceRecorded, error) {
			b := output.NewBar(c.ErrOrStderr(), r.JSON)
			defer b.Close()
			return d.RecordTrace(c.Context(), limit, int64(bytes), b.Report)
		}, func(p *output.Printer, t api.TraceRecorded) {
			p.Line("%s: %d epochs, %d runs, %d columns, %s in %.1f s", t.Path, t.Epochs, t.Runs, t.Columns, output.Size(t.Bytes), t.Seconds)
			if t.Dropped > 0 {
				p.Line("the file was full: %d decisions are not in it", t.Dropped)
			}
		}),
	}

	r.AddFlags(record)
	record.Flags().DurationVar(&limit, "for", time.Minute, "how long")
	record.Flags().Var(&bytes, "max-bytes", "maximum size of the file")
	c := &cobra.Command{
		Use:   "trace",
		Short: "Record packaging decisions, and compare their cost: record, replay",
		Example: "  weir trace record --for 10m\n" +
			"  weir trace replay work.trace",
	}
	c.AddCommand(record, replayCommand())
	return c
}

// showDecisions prints the encoding decisions, if there are any.
func showDecisions(p *output.Printer, list []api.Decision) {
	if len(list) == 0 {
		return
	}
	p.Line("\npackaging decided, the latest first:")
	p.Row("FROM", "BYTES", "CLASS", "ENCODING", "SENT", "SAME", "ZERO", "COPY", "REPEAT", "STREAM", "LITERAL", "LOOKED", "BECAUSE")
	for _, d := range list {
		f := d.From
		p.Row(d.Offset, d.Length, classes.Name(d.Class), d.Encoding, d.Out, f.Same, f.Zero, f.Copy, f.Repeat, f.Stream, f.Literal, d.Search,
			output.OrDash(strings.Join(d.Why, ", ")))
	}
}

// replayCommand returns weir trace replay, which computes the cost of a recorded trace.
func replayCommand() *cobra.Command {
	var asJSON bool
	var model string
	c := &cobra.Command{
		Use:     "replay TRACE...",
		Short:   "Compare the bytes that a trace sent with whole blocks and with other decisions",
		Args:    cobra.MinimumNArgs(1),
		Example: "  weir trace replay work.trace",
		RunE: func(c *cobra.Command, args []string) error {
			r, err := lab.Replay(model, args)
			if err != nil {
				return err
			}
			return output.Print(c, asJSON, r, func(p *output.Printer) { showReplayed(p, r) })
		},
	}

	c.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	c.Flags().StringVar(&model, "model", "", "evaluate the model in this `FILE` (default: the built-in model)")
	return c
}

func showReplayed(p *output.Printer, r *lab.Replayed) {
	p.Line("%d epochs, %s changed", r.Epochs, output.Size(r.Changed))
	if !r.Complete {
		p.Line("a trace is truncated, so its end is missing")
	}
	showPrices(p, "SENT AS", r.Rows)
	p.Line("\nwhere copies are looked for (literals and tokens, before they share a stream):")
	showPrices(p, "SEARCH", r.Runs)
	p.Line("\nhow columns are compressed:")
	showPrices(p, "COMPRESSOR", r.Columns)
}

func showPrices(p *output.Printer, head string, rows []lab.Price) {
	p.Row(head, "BYTES", "CPU", "")
	for _, x := range rows {
		work := "-"
		if x.Work > 0 {
			work = x.Work.Round(time.Millisecond).String()
		}
		p.Row(x.Way, x.Bytes, work, x.Note)
	}
}

// BenchCommand returns weir bench.
func BenchCommand() *cobra.Command {
	var asJSON bool
	var images, model string
	wire := &cobra.Command{
		Use:               "wire --images OLD NEW",
		ValidArgsFunction: cli.Complete(cli.FileNames),
		Short:             "Compare several ways to send the difference between two images of a volume",
		Args:              cobra.ExactArgs(1),
		Long: "Shows how many bytes are needed to send the difference between two image files or devices: as whole blocks of 4 KiB, 64\n" +
			"KiB and 1 MiB, with and without zstd, and with Weir's packaging at each sensitivity. If zstd is installed, it also runs\n" +
			"zstd --patch-from, which needs the old image in memory. The images are not changed.",
		Example: "  weir bench wire --images monday.img tuesday.img",
		RunE: func(c *cobra.Command, args []string) error {
			v, err := lab.Images(c.Context(), images, args[0], model)
			if err != nil {
				return err
			}
			return output.Print(c, asJSON, v, func(p *output.Printer) {
				p.Line("%s changed; file system: %s", output.Size(v.Changed), output.OrDash(v.FileSystem))
				showPrices(p, "SENT AS", v.Rows)
				p.Line("")
				render.Chunks(p, v.Classes)
			})
		},
	}

	f := wire.Flags()
	f.BoolVar(&asJSON, "json", false, "print JSON")
	f.StringVar(&images, "images", "", "the `OLD` image; the new one is the argument")
	f.StringVar(&model, "model", "", "`FILE` with the packaging model (default: the built-in model)")
	_ = wire.MarkFlagRequired("images")
	c := &cobra.Command{
		Use:     "bench",
		Short:   "Measure the bytes that a workload would send: wire",
		Example: "  weir bench wire --images monday.img tuesday.img",
	}
	c.AddCommand(wire)
	return c
}

// TrainCommand returns weir train.
func TrainCommand() *cobra.Command {
	o := lab.TrainOptions{}
	var asJSON bool
	var out, model string
	c := &cobra.Command{
		Use:   "train [TRACE...]",
		Short: "Train and evaluate the model that chooses the packaging effort",
		Long: "Trains a model on traces from weir trace record. Without traces it uses generated workloads, as the built-in model does.\n" +
			"It then compares the model with an exhaustive search and with fixed rules, on other generated workloads. To use the\n" +
			"model, start the gateway with --model FILE.",
		Example: "  weir train work.trace --out model.json",
		RunE: func(c *cobra.Command, args []string) error {
			o.Traces = args
			if !asJSON {
				b := output.NewBar(c.ErrOrStderr(), false)
				defer b.Close()
				o.Report = b.Report
			}

			m, e, err := lab.Train(c.Context(), o, model)
			if err != nil {
				return err
			}

			if out != "" {
				b, err := json.Marshal(m)
				if err != nil {
					return err
				}
				if err := os.WriteFile(out, append(b, '\n'), 0o644); err != nil {
					return err
				}
			}

			if e == nil {
				return nil
			}
			if asJSON {
				return output.Print(c, true, e, nil)
			}
			if err := e.Print(c.OutOrStdout()); err != nil {
				return err
			}
			return printWritten(c, out)
		},
	}

	f := c.Flags()
	f.BoolVar(&asJSON, "json", false, "print JSON")
	f.StringVar(&out, "out", "", "write the model to this `FILE`")
	f.StringVar(&model, "judge", "", "do not train; evaluate this model `FILE`, or \"shipped\"")
	f.StringVar(&o.Writes, "writes", "", "train the tags of writes on the recordings in `DIR`, also with --judge")
	f.StringVar(&o.JudgeWrites, "judge-writes", "", "evaluate the tags of writes on the recordings in `DIR`")
	f.IntVar(&o.Seeds, "seeds", lab.TrainSeeds, "number of generated volumes to train on")
	f.IntVar(&o.Rounds, "rounds", lab.TrainRounds, "rounds of each kind of workload on each volume")
	f.IntVar(&o.JudgeSeeds, "judge-seeds", 2, "number of generated volumes to evaluate on; 0 skips the evaluation")
	return c
}

func printWritten(c *cobra.Command, path string) error {
	if path == "" {
		return nil
	}
	_, err := fmt.Fprintf(c.OutOrStdout(), "\nwritten to %s; a gateway takes it with --model %s\n", path, shell.Word(path))
	return err
}
