package alerts

import (
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/mail"
	"slices"
	"strings"
	"testing"

	"github.com/weirstor/weir/appliance/config"
)

// answers returns a habit that replies to lines with a given prefix.
func answers(prefix, answer string) habit {
	return func(line string, _ *received) string {
		if strings.HasPrefix(line, prefix) {
			return answer
		}
		return ""
	}
}

// microsoft does not offer PLAIN, and accepts passwords only if an administrator allows it.
func microsoft(passwords bool) habit {
	coded := func(s string) string { return base64.StdEncoding.EncodeToString([]byte(s)) }
	return func(line string, r *received) string {
		switch {
		case strings.HasPrefix(line, "EHLO") && r.secure:
			return "250-test\r\n250 AUTH LOGIN XOAUTH2"
		case line == "AUTH LOGIN":
			return "334 " + coded("Username:")
		case line == coded("u"):
			return "334 " + coded("Password:")
		case line == coded("secret") && passwords, line == "AUTH XOAUTH2 "+coded("user=u\x01auth=Bearer token\x01\x01"):
			r.auth = "u"
			return "235 2.7.0 ok"
		case line == coded("secret"):
			return "535 5.7.139 no passwords"
		case strings.HasPrefix(line, "AUTH"):
			return "504 5.7.4 not this way"
		case strings.HasPrefix(line, "MAIL") && r.auth == "":
			return "530 5.7.57 log in first"
		}

		return ""
	}
}

// greylist defers the recipient b twice.
func greylist() habit {
	tries := 0
	return func(line string, _ *received) string {
		if strings.HasPrefix(line, "RCPT TO:<b@") {
			if tries++; tries <= 2 {
				return "451 4.7.1 later"
			}
		}
		return ""
	}
}

// With every kind of mail service, each recipient that can be reached gets the alert exactly once.
func TestMailServices(t *testing.T) {
	tokens := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		if r.FormValue("client_id") == "app" && r.FormValue("client_secret") == "secret" && r.FormValue("scope") == "mail" {
			fmt.Fprint(w, `{"access_token":"token","token_type":"Bearer"}`)
		}
	}))
	defer tokens.Close()

	a, b := "TO:<a@example.com>", "TO:<b@example.com>"
	for name, tc := range map[string]struct {
		habit habit
		oauth config.OAuth
		want  []string
		told  string
	}{
		"hangs up on localhost":     {habit: answers("EHLO localhost", "421 4.7.0 later"), want: []string{a, b}},
		"hangs up at the end":       {habit: answers("QUIT", "421 gone"), want: []string{a, b}},
		"login":                     {habit: microsoft(true), want: []string{a, b}},
		"does not accept passwords": {habit: microsoft(false), told: "set oauth"},
		"token": {
			habit: microsoft(false),
			oauth: config.OAuth{TokenURL: tokens.URL, ClientID: "app", Scope: "mail"},
			want:  []string{a, b},
		},
		"somebody has left": {
			habit: answers("RCPT "+a, "550 5.1.1 unknown"),
			want:  []string{b},
			told:  "a@example.com: 550",
		},
		"greylist": {habit: greylist(), want: []string{a, b}},
	} {
		t.Run(name, func(t *testing.T) {
			server, ca := startMail(t, "starttls", tc.habit)
			to := &mailer{conf: config.SMTP{
				Server:       server.listener.Addr().String(),
				TLS:          "starttls",
				CAFile:       ca,
				User:         "u",
				OAuth:        tc.oauth,
				PasswordFile: keep(t, "password", "secret"),
				From:         "weir@example.com",
				To:           []string{"a@example.com", "b@example.com"},
			}}

			var got []string
			var err error
			for range sendTries {
				err = to.Send(t.Context(), message)
				if r := <-server.got; r.text != "" {
					got = append(got, r.to...)
				}
				if err == nil || errors.Is(err, errFinal) {
					break
				}
			}

			if !slices.Equal(got, tc.want) || (err == nil) != (tc.told == "") || !strings.Contains(fmt.Sprint(err), tc.told) {
				t.Errorf("mails for %v and error %v, want %v and %q", got, err, tc.want, tc.told)
			}
		})
	}
}

func TestGreeting(t *testing.T) {
	for _, tc := range [][3]string{{"gw.example.com", "192.0.2.1", "gw.example.com"}, {"gw", "192.0.2.1", "[192.0.2.1]"},
		{"localhost.localdomain", "2001:db8::1", "[IPv6:2001:db8::1]"}} {
		if got := greeting(tc[0], net.ParseIP(tc[1])); got != tc[2] {
			t.Errorf("%s at %s greets as %s, want %s", tc[0], tc[1], got, tc[2])
		}
	}
}

// Alerts for two nodes in the same second need different IDs, because mail services deduplicate by
// ID.
func TestMailsHaveIDsOfTheirOwn(t *testing.T) {
	id := func(subject string) string {
		m := message
		m.Subject = subject
		s := &mailer{conf: config.SMTP{From: "weir@example.com"}}
		read, err := mail.ReadMessage(strings.NewReader(string(composed(t, s, m))))
		if err != nil {
			t.Fatal(err)
		}
		return read.Header.Get("Message-ID")
	}

	if first := id("p1"); first == id("p2") || first != id("p1") {
		t.Errorf("%s, then %s and %s", first, id("p2"), id("p1"))
	}
}
