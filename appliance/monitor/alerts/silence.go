package alerts

import (
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/weirstor/weir/target/errkind"
)

// Bounds of silences.
const (
	SilenceMin  = time.Minute
	SilenceMax  = 30 * 24 * time.Hour
	silencesMax = 100
	reasonMax   = 200 // bytes
)

// ErrSilence means that a silence is invalid.
var ErrSilence = errors.New("silence not valid")

// Silence suppresses notifications for matching alerts for a while. The alerts still appear in
// events, lists and metrics.
type Silence struct {
	ID      string    `json:"id"`
	Rule    string    `json:"rule,omitempty"`    // empty: every rule
	Subject string    `json:"subject,omitempty"` // empty: every subject
	Reason  string    `json:"reason,omitempty"`
	By      string    `json:"by"`
	Made    time.Time `json:"made"`
	Until   time.Time `json:"until"`
}

func (s *Silence) covers(a *Alert) bool {
	return (s.Rule == "" || s.Rule == a.Rule.Name) && (s.Subject == "" || s.Subject == a.Subject)
}

// Silence adds a silence and assigns its ID. The caller sets all other fields. An invalid silence
// yields ErrSilence.
func (e *Engine) Silence(s Silence) (Silence, error) {
	e.endSilences(s.Made)

	_, known := e.rules[s.Rule]
	switch long := s.Until.Sub(s.Made); {
	case s.Rule != "" && !known:
		return s, fmt.Errorf("%w: unknown rule %q; the rules are %s", ErrSilence, s.Rule, strings.Join(e.ruleNames(), ", "))
	case long < SilenceMin || long > SilenceMax:
		return s, fmt.Errorf("%w: it would last %v; want %v to %v", ErrSilence, long, SilenceMin, SilenceMax)
	case len(s.Reason) > reasonMax || len(s.Subject) > reasonMax:
		return s, fmt.Errorf("%w: reason or subject is longer than %d bytes", ErrSilence, reasonMax)
	case len(e.silences) >= silencesMax:
		return s, fmt.Errorf("%w: there are %d already", ErrSilence, silencesMax)
	}

	s.ID = strings.ToLower(rand.Text()[:8])
	e.silences = append(e.silences, s)
	return s, nil
}

func (e *Engine) ruleNames() (out []string) {
	for name := range e.rules {
		out = append(out, name)
	}
	slices.Sort(out)
	return out
}

// EndSilence ends a silence early. It returns errkind.NotFound for an unknown ID.
func (e *Engine) EndSilence(id string) error {
	n := len(e.silences)
	e.silences = slices.DeleteFunc(e.silences, func(s Silence) bool { return s.ID == id })
	if len(e.silences) == n {
		return errkind.NotFound.Errorf("no such silence: %q", id)
	}
	return nil
}

// Silences lists the silences that have not expired.
func (e *Engine) Silences(now time.Time) []Silence {
	e.endSilences(now)
	return slices.Clone(e.silences)
}

func (e *Engine) endSilences(now time.Time) {
	e.silences = slices.DeleteFunc(e.silences, func(s Silence) bool { return !now.Before(s.Until) })
}

// SilencedUntil returns when the last silence that covers an alert ends; zero when there is none.
func (e *Engine) SilencedUntil(now time.Time, a *Alert) (until time.Time) {
	e.endSilences(now)
	for i := range e.silences {
		if s := &e.silences[i]; s.covers(a) && s.Until.After(until) {
			until = s.Until
		}
	}
	return until
}

// Notifications returns the changes to send to receivers, given the result of Step. It returns each
// firing alert once, when no silence covers it, and a resolution only if the firing was sent. An
// alert that outlasts its silence is sent when the silence ends.
func (e *Engine) Notifications(now time.Time, changes []Change) (out []Change) {
	for _, c := range changes {
		if c.Status == StatusResolved && c.Alert.Told {
			out = append(out, c)
		}
	}

	for _, a := range e.open {
		if a.Firing() && !a.Told && e.SilencedUntil(now, a).IsZero() {
			a.Told = true
			out = append(out, Change{*a, StatusFiring})
		}
	}

	sortChanges(out)
	return out
}
