package migrate

import "time"

// Span is an estimate of time. What is not known has no bounds.
type Span struct {
	Known     bool
	Low, High time.Duration
}

// Add is the span of two things that are done one after the other; it is known when both are.
func (s Span) Add(t Span) Span {
	if !s.Known || !t.Known {
		return Span{}
	}
	return Span{true, s.Low + t.Low, s.High + t.High}
}

// Beside is the span of two things that are done at the same time; it is known when both are.
func (s Span) Beside(t Span) Span {
	if !s.Known || !t.Known {
		return Span{}
	}
	return Span{true, max(s.Low, t.Low), max(s.High, t.High)}
}

// AtMost is the span of what is known to take no longer than limit.
func (s Span) AtMost(limit time.Duration) Span {
	return Span{s.Known, min(s.Low, limit), min(s.High, limit)}
}

// Times is the span of doing it n times.
func (s Span) Times(n int) Span {
	return Span{s.Known, s.Low * time.Duration(n), s.High * time.Duration(n)}
}

const (
	stepTime  = time.Second      // that a step takes at least
	stepsKept = 8                // that a rate is taken from
	aloneMax  = 2                // how much faster or slower it may become, while there was only one
	stallTime = 30 * time.Second // without a step, at least, after which nothing is said any more
)

// Pace measures how fast something gets done, from looks at what is left of it. The zero value is ready. Not safe for
// concurrent use.
type Pace struct {
	seen  bool
	left  int64     // bytes at the latest step
	at    time.Time // of it
	steps []step    // the newest last
}

// step is a time in which something got done.
type step struct {
	bytes int64
	took  time.Duration
}

// Note takes a look. When more is left than before, more has come, and the rates so far stay what they are.
func (p *Pace) Note(now time.Time, left int64) {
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

// Left is how long what is left takes: at the fastest and at the slowest of the latest steps; after a single one, at half and at twice its
// rate. The time since the last one counts as one of them once it is the longest. It is not known before the first step, and when
// nothing has moved for long.
func (p *Pace) Left(now time.Time) Span {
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
		fast, slow = fast*aloneMax, slow/aloneMax
	}
	waited := now.Sub(p.at)
	if waited > max(stallTime, 5*longest) {
		return Span{}
	}
	if waited > longest {
		slow = min(slow, float64(p.steps[len(p.steps)-1].bytes)/waited.Seconds())
	}
	going := min(waited, longest) // of the step under way
	left := func(rate float64) time.Duration {
		return max(time.Duration(float64(p.left)/rate*float64(time.Second))-going, 0)
	}
	return Span{true, left(fast), left(slow)}
}

// Seen is what something took each time that it was done of late. The zero value is ready. Not safe for concurrent use.
type Seen struct {
	steps []step // the newest last
}

// Note takes what it took this time, for so many bytes.
func (s *Seen) Note(took time.Duration, bytes int64) {
	s.steps = append(s.steps, step{bytes, took})
	s.steps = s.steps[max(0, len(s.steps)-stepsKept):]
}

// For is how long it takes for n bytes, at the rate of all of them together; not known while there were none.
func (s *Seen) For(n int64) (time.Duration, bool) {
	var all step
	for _, x := range s.steps {
		all.bytes, all.took = all.bytes+x.bytes, all.took+x.took
	}
	if all.bytes == 0 {
		return 0, n == 0
	}
	return time.Duration(float64(n) / float64(all.bytes) * float64(all.took)), true
}

// Span is the shortest and the longest of them; not known when there is none.
func (s *Seen) Span() Span {
	if len(s.steps) == 0 {
		return Span{}
	}
	out := Span{true, s.steps[0].took, s.steps[0].took}
	for _, x := range s.steps {
		out.Low, out.High = min(out.Low, x.took), max(out.High, x.took)
	}
	return out
}
