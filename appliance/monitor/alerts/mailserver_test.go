package alerts

import (
	"errors"
	"strings"
	"testing"

	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/tests/testenv/mailbox"
)

// An independent server that demands STARTTLS and a login gets the alert, and only with both.
func TestMailWithSTARTTLSAndLogin(t *testing.T) {
	for _, mechanism := range []string{"PLAIN", "LOGIN"} {
		t.Run(mechanism, func(t *testing.T) {
			login := mailbox.Login{User: "weir@example.com", Password: "correct hörse 7", Mechanism: mechanism}
			box, ca := mailbox.StartWithLogin(t, login)
			correct := config.SMTP{
				Server:       box.Receiver().MailServer,
				TLS:          "starttls",
				CAFile:       ca,
				User:         login.User,
				PasswordFile: keep(t, "password", login.Password+"\n"),
				From:         "weir@example.com",
				To:           []string{"owner@example.com"},
			}

			for _, c := range []struct {
				mistake func(*config.SMTP)
				text    string
				final   bool // a retry would not help
			}{
				{func(c *config.SMTP) { c.PasswordFile = keep(t, "wrong", "wrong") }, "login as weir@example.com: 535", true},
				{func(c *config.SMTP) { c.User = "" }, "Authentication required", true},
				{func(c *config.SMTP) { c.TLS, c.User = "off", "" }, "STARTTLS", true},
				{func(c *config.SMTP) { c.CAFile = "" }, "unknown authority", false},
			} {
				conf := correct
				c.mistake(&conf)
				err := (&mailer{conf: conf}).Send(t.Context(), message)
				if err == nil || !strings.Contains(err.Error(), c.text) || errors.Is(err, errFinal) != c.final {
					t.Errorf("got %v, want %q; final: %t", err, c.text, c.final)
				}
			}

			if err := (&mailer{conf: correct}).Send(t.Context(), message); err != nil {
				t.Fatal(err)
			}
			if mails := box.Mails(); len(mails) != 1 || !strings.Contains(mails[0].Body, message.Text) {
				t.Errorf("the server has %+v", mails)
			}
		})
	}
}
