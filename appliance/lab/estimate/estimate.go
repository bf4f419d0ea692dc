package estimate

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/weirstor/weir/classify/trace"
)

// Link is a speed in bits per second.
type Link float64

// Options are the parameters of a simulation.
type Options struct {
	Interval  time.Duration // duration of an epoch when the trace was recorded
	Objective time.Duration // recovery point objective; 0: none
	RoundTrip time.Duration // round-trip time of the link, added once per epoch
}

// Answer is the result of the simulation for one link.
type Answer struct {
	Name      string  `json:"link"`
	P50       float64 `json:"lag_p50_seconds"`
	P95       float64 `json:"lag_p95_seconds"`
	Max       float64 `json:"lag_max_seconds"`
	Met       bool    `json:"objective_met"` // no lag was longer than the objective, or there is none
	Busy      float64 `json:"busy"`          // fraction of the time that the link was in use, 0 to 1
	Left      float64 `json:"left_seconds"`  // time needed to send the backlog at the end of the trace
	Wire      int64   `json:"wire_bytes"`
	Host      int64   `json:"host_bytes"` // bytes that hosts wrote, counted in whole leaf blocks
	Saved     float64 `json:"saved"`      // fraction of the host bytes that is not sent
	BlocksMax float64 `json:"blocks_lag_max_seconds"`

	FirstCopy *FirstCopy `json:"first_copy,omitempty"` // nil if the trace has no estimate
}

// FirstCopy is the first sync of all volumes over a link that also carries the hosts' writes.
type FirstCopy struct {
	Data    int64   `json:"data_bytes"` // without empty space
	Wire    int64   `json:"wire_bytes"`
	Ends    bool    `json:"ends"`    // false if the hosts' writes alone fill the link
	Seconds float64 `json:"seconds"` // 0 unless it ends
}

// firstCopy returns the time for c if the hosts' writes need hostRate, in bits per second.
func firstCopy(c trace.FirstCopy, link Link, hostRate float64) *FirstCopy {
	free := float64(link) - hostRate
	out := &FirstCopy{Data: c.Data, Wire: c.Wire, Ends: free > 0}
	if out.Ends {
		out.Seconds = float64(c.Wire) * 8 / free
	}
	return out
}

// Simulate computes the lag and utilization of sending the epochs over link.
func Simulate(epochs []trace.Epoch, name string, link Link, opt Options) (Answer, error) {
	if len(epochs) == 0 {
		return Answer{}, errors.New("the trace holds no epoch")
	}
	if opt.Interval <= 0 || link <= 0 {
		return Answer{}, fmt.Errorf("interval %v and link %v must be above zero", opt.Interval, float64(link))
	}

	out := Answer{Name: name}
	wire := run(epochs, link, opt, func(e *trace.Epoch) int64 { return e.Wire })
	blocks := run(epochs, link, opt, func(e *trace.Epoch) int64 { return e.Host })

	for _, e := range epochs {
		out.Wire, out.Host = out.Wire+e.Wire, out.Host+e.Host
	}

	if out.Host > 0 {
		out.Saved = 1 - float64(out.Wire)/float64(out.Host)
	}

	slices.Sort(wire.lags)
	out.P50, out.P95, out.Max = quantile(wire.lags, 0.5), quantile(wire.lags, 0.95), wire.lags[len(wire.lags)-1]
	out.BlocksMax = slices.Max(blocks.lags)
	out.Met = opt.Objective <= 0 || out.Max <= opt.Objective.Seconds()
	out.Busy, out.Left = wire.busy, wire.left
	return out, nil
}

type outcome struct {
	lags       []float64 // of each epoch at its commit, seconds
	busy, left float64
}

func run(epochs []trace.Epoch, link Link, opt Options, size func(*trace.Epoch) int64) (o outcome) {
	step, free, carried := opt.Interval.Seconds(), 0.0, 0.0
	for i := range epochs {
		took := float64(size(&epochs[i])) * 8 / float64(link)
		free = max(free, float64(i+1)*step) + took + opt.RoundTrip.Seconds()
		carried += took
		o.lags = append(o.lags, free-float64(i)*step)
	}
	end := float64(len(epochs)) * step
	o.left = max(free-end, 0)
	o.busy = min(carried/max(free, end), 1)
	return o
}

// quantile is the nearest-rank quantile of sorted values.
func quantile(sorted []float64, q float64) float64 {
	i := int(float64(len(sorted))*q+0.9999999) - 1
	return sorted[min(max(i, 0), len(sorted)-1)]
}
