package bandwidth

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
	_ "time/tzdata" // machines without zone files know the zones too
)

// ErrSchedule means that a schedule or rate is invalid.
var ErrSchedule = errors.New("invalid bandwidth limit")

// Unlimited is the rate of a link without a limit.
const Unlimited Rate = 0

// RateMin is the lowest allowed limit. At a lower rate, a single write to a connection would
// outlast the peer's timeout.
const RateMin Rate = 512_000

// Rate is in bits per second.
type Rate int64

// String formats the rate in the syntax that ParseRate accepts.
func (r Rate) String() string {
	switch {
	case r == Unlimited:
		return "unlimited"
	case r%1_000_000_000 == 0:
		return fmt.Sprintf("%dGbit", r/1_000_000_000)
	case r%1_000_000 == 0:
		return fmt.Sprintf("%dMbit", r/1_000_000)
	case r%1000 == 0:
		return fmt.Sprintf("%dkbit", r/1000)
	}
	return fmt.Sprintf("%dbit", int64(r))
}

// ParseRate parses a limit, which is a speed of at least RateMin or the word "unlimited".
func ParseRate(s string) (Rate, error) {
	if strings.EqualFold(s, "unlimited") {
		return Unlimited, nil
	}

	rate, ok := ParseSpeed(s)
	if !ok {
		return 0, fmt.Errorf("%w: %q is not a rate such as 20Mbit, 1.5Gbit, 800kbit or unlimited", ErrSchedule, s)
	}
	if rate < RateMin {
		return 0, fmt.Errorf("%w: %s is below the smallest limit, %s", ErrSchedule, s, RateMin)
	}
	return rate, nil
}

// ParseSpeed parses a positive rate such as 20Mbit, 1.5Gbit or 800kbit, with an optional "/s".
func ParseSpeed(s string) (_ Rate, ok bool) {
	low := strings.TrimSuffix(strings.ToLower(s), "/s")
	for _, u := range []struct {
		suffix string
		bits   float64
	}{{"kbit", 1e3}, {"mbit", 1e6}, {"gbit", 1e9}, {"bit", 1}} {
		if number, found := strings.CutSuffix(low, u.suffix); found {
			n, err := strconv.ParseFloat(number, 64)
			bits := n * u.bits
			return Rate(bits), err == nil && bits >= 1 && bits <= 1e15
		}
	}
	return 0, false
}

// rule sets a rate for a time range on certain weekdays.
type rule struct {
	from, to int // minutes since midnight; if to is less than from, the range ends on the next day
	days     [7]bool
	rate     Rate
	text     string
}

// Schedule gives the bandwidth limit for any time. The zero value is always unlimited.
type Schedule struct {
	text  string
	zone  *time.Location
	rules []rule
}

// Parse parses rules separated by semicolons. Each rule has an optional time range, optional
// weekdays and a rate. The first matching rule applies, and without a match the link is unlimited.
// The last rule may start with "else". zone is an IANA time zone name, or "" for the local zone.
// For example:
//
//	08:00-18:00 mon-fri 20Mbit; 22:00-06:00 unlimited; else 100Mbit
func Parse(text, zone string) (*Schedule, error) {
	if zone == "" {
		zone = "Local"
	}

	loc, err := time.LoadLocation(zone)
	if err != nil {
		return nil, fmt.Errorf("%w: time zone: %w", ErrSchedule, err)
	}

	s := &Schedule{text: strings.TrimSpace(text), zone: loc}
	for part := range strings.SplitSeq(text, ";") {
		words := strings.Fields(part)
		if len(words) == 0 {
			continue
		}
		r, err := parseRule(words)
		if err != nil {
			return nil, err
		}
		s.rules = append(s.rules, r)
	}

	if len(s.rules) == 0 {
		return nil, fmt.Errorf("%w: it is empty; for no limit, write unlimited", ErrSchedule)
	}
	return s, nil
}

// CheckReachable returns ErrSchedule if a rule can never apply, because earlier rules cover all its
// times. Parse accepts such a schedule, so that a stored one does not stop a gateway from starting.
// A final "else" after rules that add up to the whole week is harmless, and is accepted.
func (s *Schedule) CheckReachable() error {
	if s == nil {
		return nil
	}

	applies, used := make([]bool, len(s.rules)), 0
	for m := range 7 * 24 * 60 {
		i := slices.IndexFunc(s.rules, func(r rule) bool { return r.fits(time.Weekday(m/(24*60)), m%(24*60)) })
		if i >= 0 && !applies[i] {
			applies[i], used = true, used+1
		}
	}

	isElse := func(r rule) bool { return strings.HasPrefix(strings.ToLower(r.text), "else ") }
	i := slices.Index(applies, false)
	if i < 0 || i == len(s.rules)-1 && used > 1 && slices.IndexFunc(s.rules, isElse) == i {
		return nil
	}

	return fmt.Errorf("%w: the rule %q never applies, because the first rule that matches counts; move it to the front, or remove it",
		ErrSchedule, s.rules[i].text)
}

// parseRule reads the words of one rule: the last is its rate.
func parseRule(words []string) (rule, error) {
	r := rule{to: 24 * 60, days: [7]bool{true, true, true, true, true, true, true}, text: strings.Join(words, " ")}
	last := len(words) - 1
	var err error
	if r.rate, err = ParseRate(words[last]); err != nil {
		return r, err
	}

	words = words[:last]
	if len(words) == 1 && strings.EqualFold(words[0], "else") {
		return r, nil
	}

	timed, dayed := false, false
	for _, w := range words {
		switch from, to, ok := strings.Cut(w, "-"); {
		case ok && strings.Contains(w, ":") && !timed:
			timed = true
			if r.from, r.to, err = parseTimes(from, to); err != nil {
				return r, err
			}
		case !strings.Contains(w, ":") && !dayed:
			dayed = true
			if r.days, err = parseDays(w); err != nil {
				return r, err
			}
		default:
			return r, fmt.Errorf("%w: %q in %q; a rule has the form 08:00-18:00 mon-fri 20Mbit", ErrSchedule, w, strings.Join(words, " "))
		}
	}

	return r, nil
}

func parseTimes(from, to string) (a, b int, err error) {
	a, err = minute(from)
	if err == nil {
		b, err = minute(to)
	}
	if err == nil && (a == b || a == 24*60) {
		err = fmt.Errorf("%w: %s-%s is not a time range within a day", ErrSchedule, from, to)
	}
	return a, b, err
}

// minute parses HH:MM, up to and including 24:00, as minutes since midnight.
func minute(s string) (int, error) {
	h, m, ok := strings.Cut(s, ":")
	hour, err1 := strconv.ParseUint(h, 10, 8)
	min, err2 := strconv.ParseUint(m, 10, 8)
	n := int(hour*60 + min)
	if !ok || err1 != nil || err2 != nil || len(m) != 2 || min > 59 || n > 24*60 {
		return 0, fmt.Errorf("%w: %q is not a time such as 08:00", ErrSchedule, s)
	}
	return n, nil
}

var dayNames = [7]string{"sun", "mon", "tue", "wed", "thu", "fri", "sat"}

// parseDays parses weekdays such as "mon-fri", "sat,sun" or "mon,wed-fri". A range may wrap around
// the end of the week.
func parseDays(s string) (days [7]bool, err error) {
	for part := range strings.SplitSeq(s, ",") {
		first, last, ok := strings.Cut(part, "-")
		if !ok {
			last = first
		}
		a, b := dayOf(first), dayOf(last)
		if a < 0 || b < 0 {
			return days, fmt.Errorf("%w: %q is not a list of days such as mon-fri or sat,sun", ErrSchedule, s)
		}
		for days[a] = true; a != b; days[a] = true {
			a = (a + 1) % 7
		}
	}

	return days, nil
}

func dayOf(s string) int {
	for i, name := range dayNames {
		if strings.EqualFold(s, name) {
			return i
		}
	}
	return -1
}

// fits reports whether the rule matches minute m of day d. A range across midnight belongs to the
// day on which it starts.
func (r rule) fits(d time.Weekday, m int) bool {
	if r.from < r.to {
		return r.days[d] && r.from <= m && m < r.to
	}
	return r.days[d] && m >= r.from || r.days[(d+6)%7] && m < r.to
}

// At returns the limit at time t.
func (s *Schedule) At(t time.Time) Rate {
	if s == nil || s.zone == nil {
		return Unlimited
	}
	t = t.In(s.zone)
	for _, r := range s.rules {
		if r.fits(t.Weekday(), t.Hour()*60+t.Minute()) {
			return r.rate
		}
	}
	return Unlimited
}

// Next returns the first time after t at which the limit changes, or the zero time if there is none
// within eight days.
func (s *Schedule) Next(t time.Time) time.Time {
	now := s.At(t)
	for m := t.Truncate(time.Minute).Add(time.Minute); m.Before(t.Add(8 * 24 * time.Hour)); m = m.Add(time.Minute) {
		if s.At(m) != now {
			return m
		}
	}
	return time.Time{}
}

// String returns the schedule as it was given.
func (s *Schedule) String() string {
	if s == nil {
		return ""
	}
	return s.text
}

// Zone returns the name of the time zone. For the local zone, it gives the abbreviation and UTC
// offset at t.
func (s *Schedule) Zone(t time.Time) string {
	if s == nil || s.zone == nil {
		return ""
	}
	if s.zone == time.Local {
		name, offset := t.In(s.zone).Zone()
		return fmt.Sprintf("the machine's, %s (UTC%+03d:%02d)", name, offset/3600, abs(offset)/60%60)
	}
	return s.zone.String()
}

func abs(n int) int { return max(n, -n) }
