package analyze

import (
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/lab/estimate"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/output"
	"github.com/weirstor/weir/cmd/weir/internal/render"
)

func planDisks(c *cobra.Command, disks, links []string, opt estimate.DiskOptions, asJSON bool) error {
	bar := output.NewBar(c.ErrOrStderr(), asJSON)
	bar.Report(api.Progress{What: "sampling the disks"})
	forecast, err := estimate.Disks(c.Context(), disks, links, opt)
	bar.Close()
	if errors.Is(err, estimate.ErrNoDisk) { // the word may be meant as the name of a recovery plan
		return cli.FlagError(c, err)
	}
	if err != nil {
		return planError(err)
	}

	return output.Print(c, asJSON, forecast, func(p *output.Printer) {
		showContent(p, forecast)
		p.Line("")
		showLinks(p, forecast.Links)
		p.Line("")
		showWrites(p, forecast)
	})
}

func showContent(p *output.Printer, f estimate.Forecast) {
	var size int64
	for _, disk := range f.Disks {
		size += disk.Size
	}

	space := f.Space
	p.Row("data", fmt.Sprintf("%s on %s of disks, which take %s to read",
		output.Size(f.Data), output.Size(size), roughTime(f.ReadSeconds)))
	p.Row("gateway", fmt.Sprintf("%s if imported or kept as a copy of VMs, or %s if adopted, and up to %s of write logs",
		output.Size(space.Imported), output.Size(space.Adopted), output.Size(space.WriteLog)))
	p.Row("standby site", fmt.Sprintf("%s: %s of standby disks, and %s of store at each node",
		output.Size(space.StandbyDisks+space.Store), output.Size(space.StandbyDisks), output.Size(space.Store)))

	if f.Rough {
		p.Line("The disks are nearly empty, and few samples had data. The figures may be wrong by more than a quarter.")
	}
}

func showLinks(p *output.Printer, links []estimate.LinkPlan) {
	p.Row("LINK", "FIRST COPY", "SENT", "LIMITED BY")
	for _, link := range links {
		p.Row(link.Name, roughTime(link.Seconds), output.Size(link.Wire), string(link.Bottleneck))
	}
}

// showWrites says whether each link keeps up with the watched writes.
func showWrites(p *output.Printer, f estimate.Forecast) {
	switch w := f.Writes; {
	case w == nil:
		p.Line("Writes were not counted, because that needs a block device with counters.")
		return
	case w.Bytes == 0:
		p.Line("Nothing was written in %s. To see whether the link keeps up, repeat this at a busy time.", roughTime(w.Seconds))
	default:
		p.Line("%s were written in %s. In the worst case, if Weir cannot shrink the writes:", output.Size(w.Bytes), roughTime(w.Seconds))
		showBounds(p, f.Links)
	}

	for _, disk := range f.Disks {
		if !disk.Watched {
			p.Line("The writes to %s were not counted, because it is not a block device with counters.", disk.Source)
		}
	}
}

func showBounds(p *output.Printer, links []estimate.LinkPlan) {
	p.Row("LINK", "KEEPS UP", "LOAD", "LAG", "FIRST COPY")
	for _, link := range links {
		bound := link.Bound
		verdict := "uncertain"
		if bound.KeepsUp {
			verdict = "yes"
		}

		load := fmt.Sprintf("%.0f %%", 100*bound.Load)
		if bound.Load < 1 {
			p.Row(link.Name, verdict, load, output.Lag(bound.LagMax), roughTime(bound.SecondsMax))
		} else {
			p.Row(link.Name, verdict, load, "grows", "link is full")
		}
	}

	if slices.ContainsFunc(links, func(link estimate.LinkPlan) bool { return !link.Bound.KeepsUp }) {
		render.Advice(p, "", api.Step("Weir usually sends less than is written. To measure that at a gateway, run", "weir trace record --for 1h"))
	}
}

// roughTime formats an estimated duration with two or three digits.
func roughTime(seconds float64) string {
	const minute, hour, day = 60, 3600, 86400
	switch {
	case seconds < 2*minute:
		return fmt.Sprintf("%.0f s", max(seconds, 1))
	case seconds < 2*hour:
		return fmt.Sprintf("%.0f min", seconds/minute)
	case seconds < 2*day:
		return fmt.Sprintf("%.1f h", seconds/hour)
	}
	return fmt.Sprintf("%.1f days", seconds/day)
}
