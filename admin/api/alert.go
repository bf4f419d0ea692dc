package api

import (
	"fmt"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
)

// Alert is a current or past problem.
type Alert struct {
	Rule    string    `json:"rule"`
	Level   string    `json:"level" enum:"warning,error"`
	Subject string    `json:"subject" doc:"volume, group, node, disk, directory or file"`
	Group   string    `json:"group,omitempty" doc:"the group of the subject; absent: it belongs to none"`
	State   string    `json:"state" enum:"firing,resolved"`
	Since   time.Time `json:"since"`
	Fired   time.Time `json:"fired" doc:"when it fired"`
	Ended   time.Time `json:"ended,omitzero"`
	Value   float64   `json:"value"`
	Limit   float64   `json:"limit"`
	Unit    string    `json:"unit,omitempty"`
	Text    string    `json:"text"`
	Action  string    `json:"action,omitempty" doc:"what to do about it; a line that starts with two spaces is a command"`
	Runbook string    `json:"runbook,omitempty" doc:"the page of the manual about it, below /manual/"`

	SilencedUntil time.Time `json:"silenced_until,omitzero" doc:"receivers are not notified before this time"`
	Clearing      bool      `json:"clearing,omitempty" doc:"only in a status: its cause has ended, and it resolves unless that returns within a minute"`

	Failback string `json:"-"` // as in Health
}

// Silence suppresses alert notifications for a period.
type Silence struct {
	ID      string    `json:"id"`
	Rule    string    `json:"rule,omitempty" doc:"every rule when absent"`
	Subject string    `json:"subject,omitempty" doc:"every subject when absent"`
	Reason  string    `json:"reason,omitempty"`
	By      string    `json:"by"`
	Made    time.Time `json:"made"`
	Until   time.Time `json:"until"`
}

// SilenceCreate is the request to create a silence.
type SilenceCreate struct {
	Rule       string  `json:"rule,omitempty" doc:"every rule when absent"`
	Subject    string  `json:"subject,omitempty" doc:"every subject when absent"`
	ForSeconds float64 `json:"for_seconds" doc:"60 to 2592000"`
	Reason     string  `json:"reason,omitempty" doc:"at most 200 bytes"`
}

// AlertRule is a condition that raises an alert.
type AlertRule struct {
	Name       string  `json:"name"`
	Level      string  `json:"level" enum:"warning,error"`
	Limit      float64 `json:"limit" doc:"a value above it is wrong"`
	Unit       string  `json:"unit,omitempty"`
	ForSeconds float64 `json:"for_seconds" doc:"how long the condition must last before the alert fires"`
	About      string  `json:"about"`
	Runbook    string  `json:"runbook,omitempty" doc:"the page of the manual about it, below /manual/"`
}

// LimitText formats the rule's threshold. It returns "–" for a rule without one.
func (r AlertRule) LimitText() string {
	rest, bytes := strings.CutPrefix(r.Unit, "bytes")
	switch {
	case r.Limit == 0:
		return "–"
	case bytes:
		return humanize.IBytes(uint64(max(r.Limit, 0))) + rest
	case r.Limit < 0:
		return fmt.Sprintf("%g %s before", -r.Limit, r.Unit)
	}
	return strings.TrimSpace(fmt.Sprintf("%g %s", r.Limit, r.Unit))
}

// AlertReceiver is a destination for alert notifications.
type AlertReceiver struct {
	ID    string `json:"id,omitempty" doc:"absent: the receiver is in the configuration file, and cannot be removed through the API"`
	Name  string `json:"name"`
	Error string `json:"error,omitempty" doc:"why the latest message did not get there"`
	To    string `json:"to,omitempty" doc:"the recipients of its mails, separated by commas"`
}

// Text tells the receiver from others at the same host. The rest of a webhook's address is secret,
// so the ID stands for it.
func (r AlertReceiver) Text() string {
	text := r.Name
	if r.To != "" {
		text += " for " + r.To
	}
	if r.ID != "" {
		text += " (" + r.ID + ")"
	}
	return text
}

// ReceiverCreate is the request to add a receiver of alerts: a webhook, or a mail server with its
// recipients.
type ReceiverCreate struct {
	WebhookURL string `json:"webhook_url,omitempty" doc:"an http or https address that gets each alert as JSON"`
	Token      string `json:"token,omitempty" doc:"sent to the webhook as a bearer token"`

	MailServer string   `json:"mail_server,omitempty" doc:"HOST:PORT; instead of webhook_url"`
	TLS        string   `json:"tls,omitempty" enum:"starttls,tls,off" doc:"TLS mode of the mail server; starttls when absent"`
	User       string   `json:"user,omitempty"`
	Password   string   `json:"password,omitempty"`
	From       string   `json:"from,omitempty" doc:"the sender's address"`
	To         []string `json:"to,omitempty" doc:"the recipients' addresses"`
	Report     string   `json:"report,omitempty" enum:"daily,weekly" doc:"how often the recipients get the site report; absent: never"`
}

// Alerts lists the alerts, their rules and their receivers.
type Alerts struct {
	Items     []Alert         `json:"items" doc:"firing ones first, then those that are over, the latest first"`
	Rules     []AlertRule     `json:"rules"`
	Receivers []AlertReceiver `json:"receivers"`
	Silences  []Silence       `json:"silences" doc:"the silences that are in effect"`
	Health    Health          `json:"health,omitzero" doc:"the current health, which changes immediately; an alert fires only after its condition has lasted for some time"`
}

// AlertTest is the result of sending a test message to each receiver.
type AlertTest struct {
	Receivers []AlertReceiver `json:"receivers"`
}
