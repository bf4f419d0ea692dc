package web

import (
	"context"
	"strings"
	"time"

	"github.com/weirstor/weir/admin/api"
)

const (
	dayEvery   = 3 * time.Second // between two readings of the last day
	dayBarsMax = 97              // a day in quarters of an hour, of which the first and the last are incomplete
	daySpanMin = 20 * time.Minute

	// dayPrefix begins the IDs of the parts that the template "day" places.
	dayPrefix = "day-"
)

// InDay reports whether the template "day" places the part.
func (r rendered) InDay() bool { return strings.HasPrefix(r.ID, dayPrefix) }

// dayParts returns the parts that show the last day and the capacity.
func dayParts(ctx context.Context, v *visit) []part {
	if v.atNode() {
		return []part{{"node-day", "nodeday", v.nodeDay(ctx)}}
	}

	traffic, err := v.gatewayTraffic(ctx)
	now := presentRatesOf(v)
	return []part{
		{dayPrefix + "capacity", "capacity", capacityOf(v.status)},
		{dayPrefix + "classes", "classtable", classTableOf(traffic.VolumeTraffic, err)},
		{dayPrefix + "writes", "daywrites", now},
		{dayPrefix + "link", "daylink", now},
		{dayPrefix + "lag", "daylag", now},
		{dayPrefix + "period", "dayperiod", dayPeriodOf(traffic.Minutes)},
	}
}

func (v *visit) gatewayTraffic(ctx context.Context) (api.GatewayTraffic, error) {
	return cachedCall(v, "day", dayEvery, func() (api.GatewayTraffic, error) { return v.site.opt.Source.GatewayTraffic(ctx) })
}

// presentRates sums the present activity of all groups.
type presentRates struct {
	Writing, Link float64 // bytes per second
	Connections   int
	Lag           float64 // seconds, of the group that is furthest behind
	Waiting       int64   // bytes
	Overflow      bool    // more data is waiting than is counted
}

func presentRatesOf(v *visit) presentRates {
	now := presentRates{Connections: len(v.site.opt.Source.Sessions())}
	for _, x := range v.status.Volumes {
		now.Writing += float64(v.site.history.volumeRate(x.ID, v.status.Now).Written)
	}

	for _, g := range v.status.Groups {
		now.Link += v.site.history.linkRate(g.ID)
		if g.Elsewhere != nil || len(g.Choices) > 0 { // its writes are never sent
			continue
		}
		now.Waiting += g.Pending.Bytes + g.Pending.ActiveBytes
		now.Overflow = now.Overflow || g.Rates.Overflow
		now.Lag = max(now.Lag, g.LagSeconds)
	}

	return now
}

// dayPeriod says what the charts of the day cover.
type dayPeriod struct {
	Since       time.Time // zero without figures
	LastRestart time.Time // zero if there was none
	HasGaps     bool
}

func dayPeriodOf(minutes []api.TrafficMinute) (p dayPeriod) {
	for i, m := range minutes {
		if i == 0 { // a start in this minute has interrupted nothing that is shown
			p.Since = m.Start
			continue
		}
		if m.Started {
			p.LastRestart = m.Start
		}
		p.HasGaps = p.HasGaps || m.Started || m.Start.Sub(minutes[i-1].Start) > time.Minute
	}
	return p
}

// dayBar is one bar of the day's charts. Its figures are nil if the gateway has recorded nothing.
type dayBar struct {
	At      int64    `json:"at"`      // Unix time of its start
	Written *float64 `json:"written"` // mean bytes per second
	Sent    *float64 `json:"sent"`
	Lag     *float64 `json:"lag"`     // the most seconds
	Missing bool     `json:"missing"` // the gateway was restarted, or a minute has no figures
}

// dayBars divides the time from the first minute to the last into bars. It adds empty bars at the
// end of a short period.
func dayBars(minutes []api.TrafficMinute) []dayBar {
	bars := []dayBar{}
	if len(minutes) == 0 {
		return bars
	}

	first, last := minutes[0].Start, minutes[len(minutes)-1].Start
	step := dayStep(last.Sub(first))
	expected := first // the minute that follows if none is missing
	for at := first.Truncate(step); !at.After(last) || at.Sub(first) < daySpanMin; at = at.Add(step) {
		bar := dayBar{At: at.Unix()}
		end := at.Add(step)
		var sum api.TrafficMinute
		for ; len(minutes) > 0 && minutes[0].Start.Before(end); minutes = minutes[1:] {
			m := minutes[0]
			restarted := m.Started && m.Start.After(first)
			bar.Missing = bar.Missing || restarted || m.Start.After(expected)
			expected = m.Start.Add(time.Minute)
			sum.Seconds += m.Seconds
			sum.Written += m.Written
			sum.Sent += m.Sent
			sum.LagSeconds = max(sum.LagSeconds, m.LagSeconds)
		}

		if len(minutes) > 0 && expected.Before(end) {
			bar.Missing = true
			expected = end
		}

		if sum.Seconds > 0 {
			bar.Written = new(float64(sum.Written) / sum.Seconds)
			bar.Sent = new(float64(sum.Sent) / sum.Seconds)
			bar.Lag = &sum.LagSeconds
		}

		bars = append(bars, bar)
	}

	return bars
}

// dayStep returns the time that one bar stands for.
func dayStep(period time.Duration) time.Duration {
	for _, minutes := range []time.Duration{1, 2, 5, 10} {
		if step := minutes * time.Minute; period/step < dayBarsMax {
			return step
		}
	}
	return 15 * time.Minute
}

// daySamples returns the data of the day's charts, or nil if they were sent a moment ago.
func daySamples(v *visit) any {
	if v.atNode() || time.Since(v.cursor) < dayEvery {
		return nil
	}
	v.cursor = time.Now()
	traffic, _ := v.gatewayTraffic(v.http.Context()) // the table of the classes shows the error
	return map[string][]dayBar{"day": dayBars(traffic.Minutes)}
}
