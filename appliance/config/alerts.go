package config

import (
	"fmt"
	"net"
	"net/mail"
	"net/url"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/weirstor/weir/admin/rules"
)

// Alerts configures the alert rules and their receivers. Secrets are kept in separate files.
type Alerts struct {
	Rules    map[RuleName]AlertRule `yaml:"rules"`
	Webhooks []Webhook              `yaml:"webhooks"`
	SMTP     []SMTP                 `yaml:"smtp"`
}

// RuleName is the name of an alert rule.
type RuleName string

// Check returns an error if no rule has this name.
func (r RuleName) Check() error {
	var names []string
	for _, rule := range rules.All {
		names = append(names, rule.Name)
	}
	if !slices.Contains(names, string(r)) {
		return fmt.Errorf("alerts: unknown rule %q; the rules are %v", string(r), names)
	}
	return nil
}

// Set sets r to s and checks that such a rule exists.
func (r *RuleName) Set(s string) error {
	*r = RuleName(s)
	return r.Check()
}

// UnmarshalYAML implements yaml.Unmarshaler.
func (r *RuleName) UnmarshalYAML(n *yaml.Node) error { return scalar(n, r) }

func limitKey(r rules.Rule) string { return "alerts.rules." + r.Name + ".limit" }

// checkFractions rejects limits outside 0 to 1, with which an alert would never fire or never
// resolve.
func (a *Alerts) checkFractions() error {
	var errs []error
	for _, r := range rules.All {
		if l := a.Rules[RuleName(r.Name)].Limit; r.Fraction && l != nil && !(*l >= 0 && *l <= 1) {
			errs = append(errs, in(fmt.Errorf("alerts: the limit of %s is %v, want a share such as 0.9 or 90%%; off: true disables the rule", r.Name, *l), limitKey(r)))
		}
	}
	return all(errs...)
}

// AlertRule overrides the settings of a rule. Unset fields keep their defaults.
type AlertRule struct {
	Off   bool      `yaml:"off"`
	Limit *float64  `yaml:"limit"`
	For   *Duration `yaml:"for"`
}

// Webhook is an address that gets alerts as JSON by POST.
type Webhook struct {
	URL       string `yaml:"url"`
	TokenFile string `yaml:"token_file"` // sent as bearer token
	CAFile    string `yaml:"ca_file"`    // PEM file with CAs to trust in addition to the system's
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
	Report       string   `yaml:"report"` // one of ReportIntervals
	Hello        string   `yaml:"hello"`  // name for EHLO; default: the host name
	OAuth        OAuth    `yaml:"oauth"`  // if set, PasswordFile holds the client secret
}

// OAuth configures how tokens for an SMTP login are obtained (RFC 6749, section 4.4). The zero
// value selects login by password.
type OAuth struct {
	TokenURL string `yaml:"token_url"`
	ClientID string `yaml:"client_id"`
	Scope    string `yaml:"scope"`
}

// ReportIntervals are the values of SMTP.Report. The empty one sends no report.
var ReportIntervals = []string{"", "daily", "weekly"}

// SMTPModes are the values of SMTP.TLS.
var SMTPModes = []string{"starttls", "tls", "off"}

func (a *Alerts) check() error {
	var errs []error
	for i := range a.Webhooks {
		errs = append(errs, in(a.Webhooks[i].check(), item("webhooks", i)))
	}
	for i := range a.SMTP {
		errs = append(errs, in(a.SMTP[i].check(), item("smtp", i)))
	}
	return all(errs...)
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
		errs = append(errs, in(fmt.Errorf("alerts: mail server %q is not HOST:PORT", s.Server), "server"))
	}
	if !slices.Contains(SMTPModes, s.TLS) {
		errs = append(errs, in(fmt.Errorf("alerts: mail server %s: TLS is %q, want starttls, tls or off", s.Server, s.TLS), "tls"))
	}
	if !slices.Contains(ReportIntervals, s.Report) {
		errs = append(errs, in(fmt.Errorf("alerts: mail server %s: report is %q, want daily or weekly", s.Server, s.Report), "report"))
	}
	if s.TLS == Off && s.User != "" {
		errs = append(errs, in(fmt.Errorf("alerts: mail server %s: a password is not sent without TLS", s.Server), "tls"))
	}
	if (s.User == "") != (s.PasswordFile == "") {
		errs = append(errs, in(fmt.Errorf("alerts: mail server %s: user and password_file must be set together", s.Server), "user", "password_file"))
	}
	if s.OAuth != (OAuth{}) && (!strings.HasPrefix(s.OAuth.TokenURL, "https://") || s.OAuth.ClientID == "" || s.User == "") {
		errs = append(errs, fmt.Errorf("alerts: mail server %s: oauth needs a token_url with https, a client_id, user and password_file", s.Server))
	}
	if len(s.To) == 0 {
		errs = append(errs, in(fmt.Errorf("alerts: mail server %s: no recipients", s.Server), "to"))
	}

	for _, a := range append([]string{s.From}, s.To...) {
		if _, err := mail.ParseAddress(a); err != nil {
			errs = append(errs, fmt.Errorf("alerts: mail server %s: %q is not a mail address", s.Server, a))
		}
	}

	return all(errs...)
}
