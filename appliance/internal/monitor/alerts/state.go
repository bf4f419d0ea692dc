package alerts

import (
	"fmt"
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/legacytext"
)

// stateVersion is the version of State; docs/formats/admin.md describes it.
const stateVersion = 1

// State is the part of an Engine that survives a restart: firing alerts, resolved alerts and
// silences. Alerts that have not fired yet are not saved, because their values during the downtime
// are unknown.
type State struct {
	Version  int          `json:"version"`
	Firing   []SavedAlert `json:"firing"`
	Ended    []SavedAlert `json:"ended"`
	Silences []Silence    `json:"silences"`
	// Mismatch holds, by subject, the differences between gateway and provider that no later check
	// has cleared.
	Mismatch map[string]string `json:"mismatch"`
	// Waiting holds the messages that are not yet delivered; see Sender.Waiting.
	Waiting []Queue `json:"waiting,omitempty"`

	Announced map[string]Announced `json:"announced,omitempty"` // by group ID
	Sent      []SentMail           `json:"sent,omitempty"`
	Reported  time.Time            `json:"reported,omitzero"` // the reports that were due until then have been queued
}

// Announced is the stage of an incident at which the mails have left a machine. It is empty after
// the end.
type Announced struct {
	Stage api.SiteStage `json:"stage"`
	At    time.Time     `json:"at"`
}

// Queue holds the undelivered messages of one receiver. Receivers with the same name have one Queue
// each, in the order of the configuration.
type Queue struct {
	Receiver string    `json:"receiver"`
	Messages []Message `json:"messages"`
}

// SavedAlert is the stored form of an Alert.
type SavedAlert struct {
	Rule    string    `json:"rule"`
	Subject string    `json:"subject"`
	Since   time.Time `json:"since"`
	Fired   time.Time `json:"fired"`
	Ended   time.Time `json:"ended,omitzero"`
	Told    bool      `json:"told"`
	Value   float64   `json:"value"`
	Text    string    `json:"text"`
	Action  string    `json:"action,omitempty"`
	Held    bool      `json:"held,omitempty"`
	Host    string    `json:"host,omitempty"`
}

func saved(a *Alert) SavedAlert {
	return SavedAlert{a.Rule.Name, a.Subject, a.Since, a.Fired, a.Ended, a.Told, a.Value, a.Text, a.Action, a.Held, a.Host}
}

// State returns the engine's state for saving.
func (e *Engine) State() State {
	s := State{Version: stateVersion, Silences: slices.Clone(e.silences)} // cloned because the engine modifies it in place
	for _, a := range e.Alerts() {
		if a.Firing() {
			s.Firing = append(s.Firing, saved(&a))
		}
	}
	for i := range e.ended {
		s.Ended = append(s.Ended, saved(&e.ended[i]))
	}
	return s
}

// Restore loads a saved State. It must be called before the first Step. It drops alerts whose rules
// are no longer enabled.
func (e *Engine) Restore(s State) error {
	if s.Version != stateVersion {
		return fmt.Errorf("state of alerts has version %d, want %d", s.Version, stateVersion)
	}

	for _, x := range s.Firing {
		if r, ok := e.rules[x.Rule]; ok {
			e.open[key{x.Rule, x.Subject}] = x.alert(r)
		}
	}

	for _, x := range s.Ended[max(0, len(s.Ended)-resolvedMax):] {
		if r, ok := e.rules[x.Rule]; ok {
			e.ended = append(e.ended, *x.alert(r))
		}
	}

	e.silences = s.Silences
	return nil
}

// alert restores an alert. The file keeps the fields of release 0.5.0, which rejects others, so
// Failback comes from the text until the next observation.
func (x *SavedAlert) alert(r Rule) *Alert {
	return &Alert{
		Rule:     r,
		Subject:  x.Subject,
		Since:    x.Since,
		Fired:    x.Fired,
		Ended:    x.Ended,
		Told:     x.Told,
		Value:    x.Value,
		Text:     x.Text,
		Action:   x.Action,
		Held:     x.Held,
		Host:     x.Host,
		Failback: legacytext.StalledFailback(x.Text),
	}
}
