package api

import (
	"math"
	"strconv"
)

// Estimate is a range for a duration, based on recent measurements.
type Estimate struct {
	Known bool    `json:"known" doc:"false: too little was measured yet, and there is no high_seconds"`
	Low   float64 `json:"low_seconds,omitempty" doc:"lower bound, which is valid even if the upper bound is not known"`
	High  float64 `json:"high_seconds,omitempty"`
}

// Add returns the estimate for two steps in sequence. If one is unknown, the other still gives a
// lower bound.
func (e Estimate) Add(f Estimate) Estimate {
	out := Estimate{Known: e.Known && f.Known, Low: e.Low + f.Low}
	if out.Known {
		out.High = e.High + f.High
	}
	return out
}

// Text formats the estimate, such as "not known yet", "at least 3 min", "0.2 to 1.1 s" or "3 to 5
// min". Rounding only widens the range.
func (e Estimate) Text() string {
	if !e.Known && e.Low == 0 {
		return "not known yet"
	}

	unit, name := 1.0, " s"
	switch longest := max(e.Low, e.High); {
	case longest >= 2*3600:
		unit, name = 3600, " h"
	case longest >= 120:
		unit, name = 60, " min"
	}

	if !e.Known {
		return "at least " + figure(e.Low/unit, math.Floor) + name
	}

	low, high := figure(e.Low/unit, math.Floor), figure(e.High/unit, math.Ceil)
	if low == high {
		return high + name
	}
	return low + " to " + high + name
}

// figure formats a number, with one decimal if it is below ten.
func figure(x float64, round func(float64) float64) string {
	if x < 10 {
		return strconv.FormatFloat(round(10*x)/10, 'f', -1, 64)
	}
	return strconv.FormatFloat(round(x), 'f', 0, 64)
}
