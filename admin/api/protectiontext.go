package api

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// Protections returns the protected machines among the open groups.
func (s Status) Protections() (list []Protection) {
	for _, g := range s.Groups {
		if g.Protection != nil {
			list = append(list, *g.Protection)
		}
	}
	return list
}

// StateText returns the state in words, with the progress of a first copy or a comparison.
func (p Protection) StateText() string {
	text := strings.ReplaceAll(p.State, "-", " ")
	switch r := p.Round; {
	case p.State == ProtectionShutOff && len(p.Uncopied) > 0:
		return "shut off, at risk"
	case (p.State == ProtectionActive || p.State == ProtectionShutOff) && p.Overdue:
		return "behind"
	case p.FirstCopy != nil:
		f := p.FirstCopy
		text = fmt.Sprintf("%s, %d %%", text, 100*(f.TotalBytes-f.LeftBytes)/max(f.TotalBytes, 1))
		if f.Waits() {
			return text + ", waiting for its turn"
		}
		return text + leftText(f.SecondsLeft)
	case r != nil && r.Total > 0 && (p.State == ProtectionFirstCopy || p.State == ProtectionComparing):
		return fmt.Sprintf("%s, %d %%", text, int(100*min(float64(r.Done)/float64(r.Total), 1))) + leftText(r.Left)
	}
	return text
}

// leftText returns the time left as the end of a list, or "" if it is unknown.
func leftText(seconds float64) string {
	switch {
	case seconds <= 0:
		return ""
	case seconds < 90:
		return ", about a minute left"
	case seconds < 90*60:
		return fmt.Sprintf(", about %.0f minutes left", seconds/60)
	}
	return fmt.Sprintf(", about %.1f hours left", seconds/3600)
}

// PointText returns the age of the newest recovery point in words.
func (p Protection) PointText() string {
	if p.Point == nil {
		return "none yet"
	}
	if p.State == ProtectionShutOff && !p.Overdue {
		return "as shut off"
	}
	return Age(p.PointAge) + " old"
}

// Failing reports whether the machine should get new recovery points, but cannot.
func (p Protection) Failing() bool {
	return p.State == ProtectionFailing || p.State == ProtectionOffline || p.State == ProtectionWaiting
}

// Unprotected reports whether a machine that should be protected is overdue for a recovery point,
// or has none and is not getting one.
func (p Protection) Unprotected() bool {
	switch {
	case p.Ended():
		return false
	case p.Point == nil:
		return p.Failing()
	}
	return p.Overdue
}

// Problems returns the texts that need an operator's attention.
func (p Protection) Problems() (texts []string) {
	if p.Reason != "" && (p.Failing() || p.Overdue && !p.Ended()) {
		texts = append(texts, p.Reason)
	}
	return append(texts, p.Warnings...)
}

// Text says which points are affected, and why.
func (s SuspectPoints) Text() string {
	points := "earlier recovery points"
	if !s.After.IsZero() {
		points = "the recovery points between " + TimeText(s.After) + " and then"
	}
	return fmt.Sprintf("at %s, disk %s differed from its copy at offset %d, so %s may be wrong", TimeText(s.Found), s.Disk, s.Off, points)
}

// IsSuspect reports whether the recovery point with this time is in one of the spans.
func IsSuspect(spans []SuspectPoints, point time.Time) bool {
	return slices.ContainsFunc(spans, func(s SuspectPoints) bool { return !point.Before(s.After) && point.Before(s.Found) })
}

// SuspectText warns of starting a machine from a suspect point.
const SuspectText = "this recovery point may be wrong, because a later comparison with the machine found an untracked change; check the data, or choose another point"
