package sitereport

import (
	"cmp"
	"fmt"
	"math"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/forecast"
)

// Text returns the lines of a report.
func Text(r api.SiteReport) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s\nAs of %s.\n", r.Summary, api.TimeText(r.Made))

	section := func(title string, lines []string) {
		if len(lines) > 0 {
			fmt.Fprintf(&b, "\n%s:\n", title)
		}
		for _, line := range lines {
			fmt.Fprintf(&b, "  %s\n", strings.Join(strings.Fields(line), " "))
		}
	}

	section("Alerts", r.Problems)

	if len(r.Machines) > 0 {
		table := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
		fmt.Fprintln(table, "\nNAME\tHOST\tSTATE\tPOSSIBLE LOSS\tLAST DRILL\tDISKS\tSTORED")
		for _, m := range r.Machines {
			drill := cmp.Or(m.LastDrill, "-")
			if !m.Drilled.IsZero() {
				drill += " " + m.Drilled.In(r.Made.Location()).Format(time.DateOnly)
			}
			fmt.Fprintf(table, "%s\t%s\t%s\t%s\t%s\t%s\t%s\n", m.Name, m.Host, m.StateText(), loss(m.Loss, r.Made), drill,
				humanize.IBytes(uint64(m.DiskBytes)), humanize.IBytes(uint64(m.StoredBytes)))
		}
		_ = table.Flush() // writing to memory cannot fail
	}

	var unprotected, storage []string
	for _, h := range r.Hosts {
		for _, vm := range h.Unprotected {
			unprotected = append(unprotected, h.Gateway+": "+vm.Text())
		}
	}

	for _, s := range r.Storage {
		storage = append(storage, s.Host+": "+forecast.Name(s.Space)+": "+forecast.Text(s.Space))
	}

	section("Unprotected VMs", unprotected)
	section("Storage", storage)
	return b.String()
}

// loss includes the time since the host's last contact, during which the machine may have kept
// running.
func loss(l api.Loss, now time.Time) string {
	if !l.Known {
		return "unknown"
	}
	if !l.AsOf.IsZero() {
		l.Seconds += now.Sub(l.AsOf).Seconds()
	}
	return api.Age(math.Ceil(l.Seconds))
}
