package alerts

import (
	"bufio"
	"crypto/tls"
	"errors"
	"fmt"
	"mime"
	"net"
	"net/http/httptest"
	"net/mail"
	"strings"
	"testing"

	"encoding/base64"
	"encoding/pem"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
)

// mailServer is a small SMTP server (RFC 5321).
type mailServer struct {
	listener net.Listener
	conf     *tls.Config
	mode     string // starttls, tls or off
	own      habit
	got      chan received
}

// habit returns a server's special reply to a line, or "" for the usual one. The server disconnects
// after a 421.
type habit func(line string, r *received) string

type received struct {
	from, text string
	to         []string
	auth       string
	secure     bool
}

// startMail serves connections one at a time. ca is the file with its CA certificate.
func startMail(t *testing.T, mode string, own habit) (m *mailServer, ca string) {
	t.Helper()
	web := httptest.NewTLSServer(nil)
	t.Cleanup(web.Close)

	ca = keep(t, "ca.pem", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: web.Certificate().Raw})))
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}

	m = &mailServer{l, &tls.Config{Certificates: web.TLS.Certificates}, mode, own, make(chan received, sendTries)}
	done := make(chan struct{})
	go func() {
		defer close(done)
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			m.got <- m.serve(c)
		}
	}()

	t.Cleanup(func() {
		_ = l.Close()
		<-done
	})
	return m, ca
}

func (m *mailServer) serve(c net.Conn) (r received) {
	defer func() { _ = c.Close() }()
	if m.mode == "tls" {
		c, r.secure = tls.Server(c, m.conf), true
	}

	in := bufio.NewReader(c)
	say := func(s string) { fmt.Fprintf(c, "%s\r\n", s) }
	say("220 test ESMTP")

	for {
		line, err := in.ReadString('\n')
		if err != nil {
			return r
		}

		line = strings.TrimRight(line, "\r\n")
		word, rest, _ := strings.Cut(line, " ")
		own := ""
		if m.own != nil {
			own = m.own(line, &r)
		}

		switch {
		case own != "":
			say(own)
			if strings.HasPrefix(own, "421") {
				return r
			}
		case word == "EHLO" && m.mode == "starttls" && !r.secure:
			say("250-test\r\n250 STARTTLS")
		case word == "EHLO":
			say("250-test\r\n250 AUTH PLAIN")
		case word == "STARTTLS" && m.mode == "starttls":
			say("220 go on")
			c, r.secure = tls.Server(c, m.conf), true
			in = bufio.NewReader(c)
		case word == "AUTH":
			b, _ := base64.StdEncoding.DecodeString(strings.TrimPrefix(rest, "PLAIN "))
			r.auth = string(b)
			say("235 ok")
		case word == "MAIL":
			r.from = rest
			say("250 ok")
		case word == "RCPT":
			r.to = append(r.to, rest)
			say("250 ok")
		case word == "DATA":
			say("354 go on")
			for {
				l, err := in.ReadString('\n')
				if err != nil || l == ".\r\n" {
					break
				}
				r.text += strings.TrimPrefix(l, ".")
			}
			say("250 ok")
		case word == "QUIT":
			say("221 bye")
		default:
			say("502 what")
		}
	}
}

func TestMail(t *testing.T) {
	for _, mode := range config.SMTPModes {
		t.Run(mode, func(t *testing.T) {
			server, ca := startMail(t, mode, nil)
			conf := config.SMTP{
				Server: server.listener.Addr().String(),
				TLS:    mode,
				CAFile: ca,
				From:   "Weir <weir@example.com>",
				To:     []string{"a@example.com", "b@example.com"},
			}

			if mode != "off" {
				conf.User, conf.PasswordFile = "u", keep(t, "password", "p w\n")
			}
			if err := Receivers(config.Alerts{SMTP: []config.SMTP{conf}})[0].Send(t.Context(), message); err != nil {
				t.Fatal(err)
			}

			got := <-server.got
			if got.secure != (mode != "off") || len(got.to) != 2 || !strings.Contains(got.from, "<weir@example.com>") {
				t.Errorf("%+v", got)
			}
			if want := map[bool]string{true: "\x00u\x00p w"}[mode != "off"]; got.auth != want {
				t.Errorf("logged in with %q, want %q", got.auth, want)
			}

			checkMail(t, got.text)
		})
	}
}

// checkMail checks that no name has injected a header, and that the text is complete.
// A receiver that was added through the API has its password in memory instead of in a file.
func TestMailOfAddedReceiver(t *testing.T) {
	server, ca := startMail(t, "starttls", nil)
	to, err := NewReceiver(api.ReceiverCreate{
		MailServer: server.listener.Addr().String(),
		User:       "u",
		Password:   "p w",
		From:       "Weir <weir@example.com>",
		To:         []string{"a@example.com", "b@example.com"},
	})
	if err != nil {
		t.Fatal(err)
	}

	to.(*mailer).conf.CAFile = ca
	if err := SendOnce(t.Context(), to, message); err != nil {
		t.Fatal(err)
	}

	got := <-server.got
	if !got.secure || got.auth != "\x00u\x00p w" || len(got.to) != 2 {
		t.Errorf("%+v", got)
	}

	checkMail(t, got.text)
}

func checkMail(t *testing.T, text string) {
	t.Helper()
	m, err := mail.ReadMessage(strings.NewReader(text))
	if err != nil {
		t.Fatalf("%v:\n%s", err, text)
	}

	subject, err := new(mime.WordDecoder).DecodeHeader(m.Header.Get("Subject"))
	if err != nil || !strings.Contains(subject, "firing: lag main") || strings.Contains(subject, "\n") ||
		m.Header.Get("Bcc") != "" {
		t.Errorf("subject %q, headers %v, %v", subject, m.Header, err)
	}

	b, err := mailText(m)
	if err != nil || !strings.Contains(string(b), "grüße\r\n.\r\nend\r\n") || !strings.Contains(string(b), "do: look") {
		t.Errorf("body %q, %v", b, err)
	}
}

func TestMailRefused(t *testing.T) {
	server, _ := startMail(t, "off", answers("RCPT", "550 no"))
	conf := config.SMTP{
		Server: server.listener.Addr().String(),
		TLS:    "off",
		From:   "a@example.com",
		To:     []string{"b@example.com"},
	}
	if err := (&mailer{conf: conf}).Send(t.Context(), message); !errors.Is(err, errFinal) {
		t.Errorf("%v, want it to be final", err)
	}
}

// TestMailWithoutTLS checks that a server without STARTTLS gets neither the password nor the mail.
func TestMailWithoutTLS(t *testing.T) {
	server, ca := startMail(t, "off", nil)
	conf := config.SMTP{
		Server:       server.listener.Addr().String(),
		TLS:          "starttls",
		CAFile:       ca,
		User:         "u",
		PasswordFile: keep(t, "p", "p"),
		From:         "a@example.com",
		To:           []string{"b@example.com"},
	}

	if err := (&mailer{conf: conf}).Send(t.Context(), message); err == nil {
		t.Error("it was sent")
	}
	if got := <-server.got; got.auth != "" || got.text != "" {
		t.Errorf("the server got %+v", got)
	}

	strange, _ := startMail(t, "tls", nil)
	conf.Server, conf.TLS, conf.CAFile = strange.listener.Addr().String(), "tls", ""
	if err := (&mailer{conf: conf}).Send(t.Context(), message); err == nil || !strings.Contains(err.Error(), "certificate") {
		t.Errorf("a server of an unknown authority: %v", err)
	}
}
