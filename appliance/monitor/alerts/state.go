package alerts

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
)

// stateVersion is the version of State; docs/dev/formats/admin.md describes it.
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

	Failback string `json:"-"` // stored in the stateAppendix
}

// stateAppendix is a second JSON value that follows the State in its file. Release 0.8.0 discards a
// file whose first value has an unknown field, but it does not read beyond that value.
type stateAppendix struct {
	Failbacks map[int]string `json:"failbacks"` // by index in State.alerts
}

// alerts returns the firing alerts, followed by the resolved ones.
func (s *State) alerts() (all []*SavedAlert) {
	for _, list := range [][]SavedAlert{s.Firing, s.Ended} {
		for i := range list {
			all = append(all, &list[i])
		}
	}
	return all
}

// Encode returns the content of the state's file.
func (s *State) Encode() ([]byte, error) {
	appendix := stateAppendix{Failbacks: map[int]string{}}
	for i, a := range s.alerts() {
		if a.Failback != "" {
			appendix.Failbacks[i] = a.Failback
		}
	}

	var out bytes.Buffer
	encoder := json.NewEncoder(&out)
	encoder.SetIndent("", "  ")
	if err := encoder.Encode(s); err != nil || len(appendix.Failbacks) == 0 {
		return out.Bytes(), err
	}

	err := encoder.Encode(appendix)
	return out.Bytes(), err
}

// DecodeState reads the result of State.Encode. It ignores unknown fields, because refusing the
// file would lose all silences and undelivered messages.
func DecodeState(r io.Reader) (s State, err error) {
	decoder := json.NewDecoder(r)
	if err := decoder.Decode(&s); err != nil {
		return State{}, err
	}

	var appendix stateAppendix
	if err := decoder.Decode(&appendix); err != nil && !errors.Is(err, io.EOF) {
		return State{}, err
	}
	for i, a := range s.alerts() {
		a.Failback = appendix.Failbacks[i]
	}

	return s, nil
}

func saved(a *Alert) SavedAlert {
	return SavedAlert{
		Rule:     a.Rule.Name,
		Subject:  a.Subject,
		Since:    a.Since,
		Fired:    a.Fired,
		Ended:    a.Ended,
		Told:     a.Told,
		Value:    a.Value,
		Text:     a.Text,
		Action:   a.Action,
		Held:     a.Held,
		Host:     a.Host,
		Failback: a.Failback,
	}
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
		Failback: x.Failback,
	}
}
