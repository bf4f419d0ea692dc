package migrate

import "time"

// Span is an estimated duration with a lower and an upper bound. An unknown span has no bounds.
type Span struct {
	Known     bool
	Low, High time.Duration
}

// Add returns the span of two activities in sequence. It is known if both are.
func (s Span) Add(t Span) Span {
	if !s.Known || !t.Known {
		return Span{}
	}
	return Span{true, s.Low + t.Low, s.High + t.High}
}

// Concurrent returns the span of two concurrent activities. It is known if both are.
func (s Span) Concurrent(t Span) Span {
	if !s.Known || !t.Known {
		return Span{}
	}
	return Span{true, max(s.Low, t.Low), max(s.High, t.High)}
}

// AtMost returns the span of an activity that is known to take no longer than limit.
func (s Span) AtMost(limit time.Duration) Span {
	return Span{s.Known, min(s.Low, limit), min(s.High, limit)}
}

// Times returns the span of n repetitions.
func (s Span) Times(n int) Span {
	return Span{s.Known, s.Low * time.Duration(n), s.High * time.Duration(n)}
}

const (
	stepTime         = time.Second      // minimum duration of a step
	stepsKept        = 8                // number of steps from which the rate is computed
	singleStepFactor = 2                // assumed factor of variation while there is only one step
	stallTime        = 30 * time.Second // minimum time without progress after which the estimate is unknown
)

// RateMeter measures a rate of progress from samples of the remaining bytes. The zero value is
// ready. It is not safe for concurrent use.
type RateMeter struct {
	seen  bool
	left  int64     // remaining bytes at the latest step
	at    time.Time // time of the latest step
	steps []step    // the newest last
}

// step is an interval in which progress was made.
type step struct {
	bytes int64
	took  time.Duration
}

// Note records a sample. If more remains than before, work was added, and the measured rates are
// kept.
func (p *RateMeter) Note(now time.Time, left int64) {
	took := now.Sub(p.at)
	switch {
	case !p.seen || left > p.left:
		p.seen, p.left, p.at = true, left, now
	case left < p.left && took >= stepTime:
		p.steps = append(p.steps, step{p.left - left, took})
		p.steps = p.steps[max(0, len(p.steps)-stepsKept):]
		p.left, p.at = left, now
	}
}

// Remaining estimates the remaining time from the fastest and the slowest recent step, or from half
// and twice the rate of a single step. The time since the last step counts as a step once it is the
// longest. The estimate is unknown before the first step, and after a long stall.
func (p *RateMeter) Remaining(now time.Time) Span {
	if p.seen && p.left == 0 {
		return Span{Known: true}
	}
	if len(p.steps) == 0 {
		return Span{}
	}

	var fast, slow float64 // bytes a second
	var longest time.Duration
	for _, s := range p.steps {
		rate := float64(s.bytes) / s.took.Seconds()
		fast, longest = max(fast, rate), max(longest, s.took)
		if slow == 0 || rate < slow {
			slow = rate
		}
	}

	if len(p.steps) == 1 {
		fast, slow = fast*singleStepFactor, slow/singleStepFactor
	}

	waited := now.Sub(p.at)
	if waited > max(stallTime, 5*longest) {
		return Span{}
	}
	if waited > longest {
		slow = min(slow, float64(p.steps[len(p.steps)-1].bytes)/waited.Seconds())
	}

	going := min(waited, longest) // elapsed time of the current step
	left := func(rate float64) time.Duration {
		return max(time.Duration(float64(p.left)/rate*float64(time.Second))-going, 0)
	}

	return Span{true, left(fast), left(slow)}
}

// RecentDurations holds the durations of the latest runs of an activity. The zero value is ready.
// It is not safe for concurrent use.
type RecentDurations struct {
	steps []step // the newest last
}

// Note records the duration and the bytes of one run.
func (s *RecentDurations) Note(took time.Duration, bytes int64) {
	s.steps = append(s.steps, step{bytes, took})
	s.steps = s.steps[max(0, len(s.steps)-stepsKept):]
}

// For estimates the time for n bytes at the average rate of the recorded runs. It is unknown if
// they had no bytes.
func (s *RecentDurations) For(n int64) (time.Duration, bool) {
	var all step
	for _, x := range s.steps {
		all.bytes, all.took = all.bytes+x.bytes, all.took+x.took
	}
	if all.bytes == 0 {
		return 0, n == 0
	}
	return time.Duration(float64(n) / float64(all.bytes) * float64(all.took)), true
}

// Span returns the shortest and the longest recorded duration. It is unknown if there are none.
func (s *RecentDurations) Span() Span {
	if len(s.steps) == 0 {
		return Span{}
	}
	out := Span{true, s.steps[0].took, s.steps[0].took}
	for _, x := range s.steps {
		out.Low, out.High = min(out.Low, x.took), max(out.High, x.took)
	}
	return out
}
