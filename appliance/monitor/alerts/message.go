package alerts

import (
	"fmt"
	"strings"
	"time"

	"github.com/weirstor/weir/admin/api"
)

// Message is the notification that receivers get. Webhooks get it as JSON.
type Message struct {
	Version int       `json:"version"` // 1
	Status  string    `json:"status"`  // firing, resolved or test
	System  string    `json:"system"`  // name of the gateway or node
	Rule    string    `json:"rule"`
	Level   string    `json:"level"`
	Subject string    `json:"subject"`
	Since   time.Time `json:"since"`
	At      time.Time `json:"at"`
	Value   float64   `json:"value"`
	Limit   float64   `json:"limit"`
	Unit    string    `json:"unit,omitempty"`
	Text    string    `json:"text"`
	Action  string    `json:"action,omitempty"`
	Runbook string    `json:"runbook,omitempty"` // the page of the manual; see api.RunbookOf

	// Only mails have these fields. Mails of different nodes say the same if their Topic and State
	// are equal.
	Topic string `json:"topic,omitempty"`
	State string `json:"state,omitempty"`
}

// messageVersion is incremented when a field changes its meaning.
const messageVersion = 1

// StatusTest marks a message that only tests delivery to a receiver.
const StatusTest = "test"

// MessageOf returns the message that reports a change.
func MessageOf(system string, now time.Time, c Change) Message {
	a := c.Alert
	return Message{
		Version: messageVersion,
		Status:  c.Status,
		System:  system,
		Rule:    a.Rule.Name,
		Level:   a.Rule.Level,
		Subject: a.Subject,
		Since:   a.Since,
		At:      now,
		Value:   a.Value,
		Limit:   a.Rule.Limit,
		Unit:    a.Rule.Unit,
		Text:    a.Text,
		Action:  a.Action,
		Runbook: api.RunbookOf(a.Rule.Name),
	}
}

// TestMessage returns a message for testing delivery to a receiver.
func TestMessage(system string, now time.Time) Message {
	return Message{
		Version: messageVersion,
		Status:  StatusTest,
		System:  system,
		Rule:    "test",
		Level:   "info",
		Since:   now,
		At:      now,
		Text:    "this is a test of the alerts of " + system + ": nothing is wrong",
	}
}

// statusLetter marks a mail that is not about an alert. Its Subject and Text are sent as they are.
const statusLetter = "letter"

// Letter returns a mail about an incident, or a report.
func Letter(system string, now time.Time, topic, state, subject, text string) Message {
	return Message{
		Version: messageVersion,
		Status:  statusLetter,
		System:  system,
		Rule:    topic,
		Level:   "info",
		Since:   now,
		At:      now,
		Subject: strings.TrimSuffix(subject, "."),
		Text:    text,
		Topic:   topic,
		State:   state,
	}
}

// sameMatter reports whether both messages are about the same alert, incident or report, so that
// the later one makes the earlier one outdated.
func (m *Message) sameMatter(other Message) bool {
	if m.Status == statusLetter {
		return m.Topic == other.Topic
	}
	return m.Rule == other.Rule && m.Subject == other.Subject
}

// subject returns the subject line of the mail for m.
func (m *Message) subject() string {
	if m.Status == statusLetter {
		return fmt.Sprintf("[weir %s] %s", m.System, m.Subject)
	}
	if m.Status == StatusTest {
		return fmt.Sprintf("[weir %s] Test message: alerts reach this address", m.System)
	}
	if m.Subject == "" {
		return fmt.Sprintf("[weir %s] %s: %s", m.System, m.Status, m.Rule)
	}
	return fmt.Sprintf("[weir %s] %s: %s %s", m.System, m.Status, m.Rule, m.Subject)
}

// body returns the text of the mail for m.
func (m *Message) body() string {
	if m.Status == statusLetter {
		return m.Text
	}
	if m.Status == StatusResolved {
		return fmt.Sprintf("This problem is resolved: %s\n\n%s", m.Text, m.footer())
	}

	s := m.Text + "\n"
	if m.Action != "" {
		s += "\ndo: " + m.Action + "\n"
	}
	if m.Runbook != "" {
		s += "\nrunbook: " + m.Runbook + "\n(" + api.ManualHint + ")\n"
	}
	return s + "\n" + m.footer()
}

func (m *Message) footer() string {
	return fmt.Sprintf("system %s, rule %s (%s), since %s\n", m.System, m.Rule, m.Level, m.Since.Format(time.RFC3339))
}
