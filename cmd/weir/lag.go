package main

import (
	"fmt"
	"math"
	"time"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
)

// groupLag says why a group lags.
func groupLag(r *remote) *cobra.Command {
	return fromCall(r, calls.ExplainLag, nil, showLag, &cobra.Command{
		Use: "lag", Short: "Say how far a group lags, what slows it down, and what to do",
		Long: "Says where the time of replication went in the last minute. A group that lags is slowed down by the stage with\n" +
			"the largest share: packaging (this machine), gateway_disk, link, provider_disk or quorum. source says that nothing\n" +
			"slows it down: hosts write no more than what all stages can carry. CAPACITY is what of the bytes that hosts write a\n" +
			"stage could carry if it never waited for another.",
	})
}

func showLag(p *printer, l api.Lag) {
	p.line("group %s: lag %s, bottleneck %s", l.Group, lag(l.LagSeconds), l.Bottleneck)
	p.line("%s", l.Reason)
	if l.Action != "" {
		p.line("do: %s", l.Action)
	}
	if text := catchUp(l); text != "" {
		if l.Overflow {
			text = "more than " + text
		}
		p.line("%s", text)
	}
	if l.ObjectiveSeconds > 0 {
		p.line("objective %s: %s", lag(l.ObjectiveSeconds), map[bool]string{true: "met", false: "NOT MET"}[l.ObjectiveMet])
	}
	p.line("")
	p.row("STAGE", "TIME", "SHARE", "CAPACITY")
	for _, s := range l.Stages {
		capacity := "-"
		if s.Capacity > 0 {
			capacity = size(int64(min(s.Capacity, math.MaxInt64/2))) + "/s"
		}
		p.row(s.Stage, lag(s.Seconds), fmt.Sprintf("%.0f %%", 100*s.Share), capacity)
	}
}

// catchUp says when the lag will be gone; "" when there is nothing to tell.
func catchUp(l api.Lag) string {
	switch {
	case !l.Behind:
		return ""
	case l.CatchUp == 0:
		return fmt.Sprintf("%s wait; how long they take is not known yet", size(l.WaitingBytes))
	case l.CatchUp < 0:
		return fmt.Sprintf("%s wait, and it grows at present rates", size(l.WaitingBytes))
	}
	return fmt.Sprintf("%s wait, gone in %v at present rates", size(l.WaitingBytes), time.Duration(l.CatchUp*float64(time.Second)).Round(time.Second))
}
