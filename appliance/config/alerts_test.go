package config

import (
	"strings"
	"testing"
	"time"
)

func TestAlertsInFile(t *testing.T) {
	c := Default()
	err := c.parse([]byte(`
data: /x
rpo: 30s
alerts:
  rules:
    lag: {for: 2m}
    capacity: {limit: 0.95}
    node_down: {off: true}
  webhooks:
    - {url: "https://hooks.example/x", token_file: /etc/weir/token}
  smtp:
    - {server: "mail.example:587", user: u, password_file: /etc/weir/password, from: weir@example.com, to: [ops@example.com]}
`))
	if err != nil {
		t.Fatal(err)
	}
	if err := c.CheckUp(); err != nil {
		t.Fatal(err)
	}

	if a := c.Alerts; *a.Rules["capacity"].Limit != 0.95 || time.Duration(*a.Rules["lag"].For) != 2*time.Minute || !a.Rules["node_down"].Off ||
		a.SMTP[0].TLS != "starttls" || time.Duration(c.RPO) != 30*time.Second {
		t.Errorf("%+v", a)
	}
}

func TestAlertsRefused(t *testing.T) {
	for text, want := range map[string]string{
		"alerts:\n  rules:\n    lag: {limits: 3}\n":                                                       "line 3",
		"alerts:\n  rules:\n    lag: {for: 1m}\n    lagg: {for: 1m}\n":                                    "line 4: alerts: unknown rule \"lagg\"; the rules are [lag",
		"alerts:\n  webhook: []\n":                                                                        "line 2",
		"alerts: {webhooks: [{url: nowhere}]}":                                                            "not an http",
		"alerts: {smtp: [{server: mail, from: a@b, to: [a@b]}]}":                                          "HOST:PORT",
		"alerts: {smtp: [{server: 'm:25', from: a@b, to: []}]}":                                           "no recipients",
		"alerts: {smtp: [{server: 'm:25', from: nobody, to: [a@b]}]}":                                     "not a mail address",
		"alerts: {smtp: [{server: 'm:25', tls: ssl, from: a@b, to: [a@b]}]}":                              "starttls",
		"alerts: {smtp: [{server: 'm:25', user: u, from: a@b, to: [a@b]}]}":                               "must be set together",
		"alerts: {smtp: [{server: 'm:25', tls: 'off', user: u, password_file: p, from: a@b, to: [a@b]}]}": "without TLS",
	} {
		c := Default()
		c.Data = "/x"
		err := c.parse([]byte(text))
		if err == nil {
			err = c.CheckUp()
		}
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
}
