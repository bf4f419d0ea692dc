package config

import (
	"errors"
	"fmt"
	"net"
	"net/mail"
	"net/url"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// Alerts is what people are told of, and how. Secrets are in files of their own.
type Alerts struct {
	Rules    map[RuleName]AlertRule `yaml:"rules"`
	Webhooks []Webhook              `yaml:"webhooks"`
	SMTP     []SMTP                 `yaml:"smtp"`
}

// RuleName is the name of a rule of alerts.
type RuleName string

// RuleNames are those that there are; package alerts says what each watches.
var RuleNames = []RuleName{"lag", "log_budget", "read_only", "verify_mismatch", "disk_conflict", "node_down", "capacity", "quota", "certificate", "scrambled", "initiator_name"}

// Check refuses a name that no rule has.
func (r RuleName) Check() error {
	if !slices.Contains(RuleNames, r) {
		return fmt.Errorf("alerts: rule %q is not known; there are %v", string(r), RuleNames)
	}
	return nil
}

// Set takes the text of a name.
func (r *RuleName) Set(s string) error {
	*r = RuleName(s)
	return r.Check()
}

// UnmarshalYAML implements yaml.Unmarshaler.
func (r *RuleName) UnmarshalYAML(n *yaml.Node) error { return scalar(n, r) }

// AlertRule changes a rule; what is not named stays as it is.
type AlertRule struct {
	Off   bool      `yaml:"off"`
	Limit *float64  `yaml:"limit"`
	For   *Duration `yaml:"for"`
}

// Webhook is an address that gets alerts as JSON by POST.
type Webhook struct {
	URL       string `yaml:"url"`
	TokenFile string `yaml:"token_file"` // sent as bearer token
	CAFile    string `yaml:"ca_file"`    // PEM with authorities besides the system's
}

// SMTP is a mail server that gets alerts.
type SMTP struct {
	Server       string   `yaml:"server"` // HOST:PORT
	TLS          string   `yaml:"tls"`    // starttls (default), tls or off
	CAFile       string   `yaml:"ca_file"`
	User         string   `yaml:"user"`
	PasswordFile string   `yaml:"password_file"`
	From         string   `yaml:"from"`
	To           []string `yaml:"to"`
	Hello        string   `yaml:"hello"` // the name that this machine greets with; default: its own
	OAuth        OAuth    `yaml:"oauth"` // PasswordFile then holds the client's secret
}

// OAuth says where the tokens for a login come from (RFC 6749, section 4.4). The zero value: the login is by password.
type OAuth struct {
	TokenURL string `yaml:"token_url"`
	ClientID string `yaml:"client_id"`
	Scope    string `yaml:"scope"`
}

// SMTPModes are the values of SMTP.TLS.
var SMTPModes = []string{"starttls", "tls", "off"}

func (a *Alerts) check() error {
	var errs []error
	for i := range a.Webhooks {
		errs = append(errs, a.Webhooks[i].check())
	}
	for i := range a.SMTP {
		errs = append(errs, a.SMTP[i].check())
	}
	return errors.Join(errs...)
}

func (w *Webhook) check() error {
	u, err := url.Parse(w.URL)
	if err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
		return fmt.Errorf("alerts: webhook %q is not an http or https address", w.URL)
	}
	return nil
}

func (s *SMTP) check() error {
	if s.TLS == "" {
		s.TLS = SMTPModes[0]
	}
	var errs []error
	if host, port, err := net.SplitHostPort(s.Server); err != nil || host == "" || port == "" {
		errs = append(errs, fmt.Errorf("alerts: mail server %q is not HOST:PORT", s.Server))
	}
	if !slices.Contains(SMTPModes, s.TLS) {
		errs = append(errs, fmt.Errorf("alerts: mail server %s: TLS is %q, want starttls, tls or off", s.Server, s.TLS))
	}
	if s.TLS == Off && s.User != "" {
		errs = append(errs, fmt.Errorf("alerts: mail server %s: a password is not sent without TLS", s.Server))
	}
	if (s.User == "") != (s.PasswordFile == "") {
		errs = append(errs, fmt.Errorf("alerts: mail server %s: user and password_file go together", s.Server))
	}
	if s.OAuth != (OAuth{}) && (!strings.HasPrefix(s.OAuth.TokenURL, "https://") || s.OAuth.ClientID == "" || s.User == "") {
		errs = append(errs, fmt.Errorf("alerts: mail server %s: oauth wants a token_url with https, a client_id, and user and password_file beside it", s.Server))
	}
	if len(s.To) == 0 {
		errs = append(errs, fmt.Errorf("alerts: mail server %s: nobody to send to", s.Server))
	}
	for _, a := range append([]string{s.From}, s.To...) {
		if _, err := mail.ParseAddress(a); err != nil {
			errs = append(errs, fmt.Errorf("alerts: mail server %s: %q is not a mail address", s.Server, a))
		}
	}
	return errors.Join(errs...)
}
