package alerts

import (
	"cmp"
	"fmt"
	"net"
	"net/mail"
	"net/url"
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
)

// NewReceiver returns the receiver that a request describes. An error is api.ErrInvalid, names the
// field, and contains no secret.
func NewReceiver(in api.ReceiverCreate) (Receiver, error) {
	switch isMail := in.MailServer+in.User+in.Password+in.From != "" || len(in.To) > 0; {
	case isMail == (in.WebhookURL+in.Token != ""):
		return nil, invalid("webhook_url", "give either a webhook or a mail server")
	case isMail:
		return newMailer(in)
	}
	if u, err := url.Parse(in.WebhookURL); err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
		return nil, invalid("webhook_url", "the address of a webhook must begin with http:// or https://")
	}
	return &webhook{conf: config.Webhook{URL: in.WebhookURL}, token: in.Token}, nil
}

func newMailer(in api.ReceiverCreate) (Receiver, error) {
	conf := config.SMTP{
		Server: in.MailServer,
		TLS:    cmp.Or(in.TLS, config.SMTPModes[0]),
		User:   in.User,
		From:   in.From,
		To:     in.To,
		Report: in.Report,
	}

	notAddress := func(s string) bool {
		_, err := mail.ParseAddress(s)
		return err != nil
	}

	switch host, port, err := net.SplitHostPort(conf.Server); {
	case err != nil || host == "" || port == "":
		return nil, invalid("mail_server", "give the mail server as HOST:PORT, such as mail.example.com:587")
	case !slices.Contains(config.SMTPModes, conf.TLS):
		return nil, invalid("tls", "TLS must be starttls, tls or off")
	case (in.User == "") != (in.Password == ""):
		return nil, invalid("password", "give both a user and a password, or neither")
	case conf.TLS == config.Off && in.User != "":
		return nil, invalid("tls", "a password is not sent without TLS")
	case !slices.Contains(config.ReportIntervals, in.Report):
		return nil, invalid("report", "the report is sent daily or weekly")
	case notAddress(in.From):
		return nil, invalid("from", "give the sender's mail address")
	case len(in.To) == 0 || slices.ContainsFunc(in.To, notAddress):
		return nil, invalid("to", "give one or more mail addresses of recipients")
	}

	return &mailer{conf: conf, password: in.Password}, nil
}

func invalid(field, text string) error {
	return api.At(field, fmt.Errorf("%w: %s", api.ErrInvalid, text))
}
