package alerts

import (
	"fmt"
	"time"
)

// Message is what receivers get. Webhooks get it as JSON.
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

	// AliasOf is set in the copy of a message that is sent under a rule's alias. It is the name of that rule.
	AliasOf string `json:"alias_of,omitempty"`
}

// messageVersion rises when a field changes its meaning.
const messageVersion = 1

// StatusTest marks a message that only tries the way to its receiver.
const StatusTest = "test"

// MessageOf tells of a change.
func MessageOf(system string, now time.Time, c Change) Message {
	a := c.Alert
	return Message{
		Version: messageVersion, Status: c.Status, System: system, Rule: a.Rule.Name, Level: a.Rule.Level, Subject: a.Subject,
		Since: a.Since, At: now, Value: a.Value, Limit: a.Rule.Limit, Unit: a.Rule.Unit, Text: a.Text, Action: a.Action,
	}
}

// TestMessage tries the way to a receiver.
func TestMessage(system string, now time.Time) Message {
	return Message{Version: messageVersion, Status: StatusTest, System: system, Rule: "test", Level: "info", Since: now, At: now,
		Text: "this is a test of the alerts of " + system + ": nothing is wrong"}
}

// subject is the line that a mail has.
func (m *Message) subject() string {
	if m.Subject == "" {
		return fmt.Sprintf("[weir %s] %s: %s", m.System, m.Status, m.Rule)
	}
	return fmt.Sprintf("[weir %s] %s: %s %s", m.System, m.Status, m.Rule, m.Subject)
}

// body is the text of a mail.
func (m *Message) body() string {
	s := m.Text + "\n"
	if m.Action != "" {
		s += "\ndo: " + m.Action + "\n"
	}
	if m.AliasOf != "" {
		s += fmt.Sprintf("\nThis repeats the alert %s under its older name. To stop these copies, name %[1]s under alerts.rules in the configuration.\n", m.AliasOf)
	}
	return s + fmt.Sprintf("\nsystem %s, rule %s (%s), since %s\n", m.System, m.Rule, m.Level, m.Since.Format(time.RFC3339))
}
