package alerts

import (
	"bytes"
	"io"
	"mime"
	"mime/quotedprintable"
	"net/mail"
	"strings"
	"testing"

	"github.com/weirstor/weir/appliance/config"
)

// mailText returns the decoded body of m.
func mailText(m *mail.Message) ([]byte, error) {
	if m.Header.Get("Content-Transfer-Encoding") == "quoted-printable" {
		return io.ReadAll(quotedprintable.NewReader(m.Body))
	}
	return io.ReadAll(m.Body)
}

// composed returns the mail for m as it is sent.
func composed(t *testing.T, s *mailer, m Message) []byte {
	t.Helper()
	msg, err := s.compose(m)
	if err != nil {
		t.Fatal(err)
	}

	var raw bytes.Buffer
	if _, err := msg.WriteTo(&raw); err != nil {
		t.Fatal(err)
	}
	return raw.Bytes()
}

// Every server must accept the mail, and a reader must get back the names and the text.
func TestMailIsShortLinesOfASCII(t *testing.T) {
	const lineMax = 998 // RFC 5322, section 2.1.1
	s := &mailer{conf: config.SMTP{From: "Überwachung <weir@example.com>", To: []string{`"Müller, Jörg" <a@example.com>`, "b@example.com"}}}
	for name, text := range map[string]string{
		"plain":     "a=b",
		"not ASCII": "/srv/größe.img",
		"long":      strings.Repeat("disk ", 300) + "end",
		"both":      strings.Repeat("größe", 300),
	} {
		t.Run(name, func(t *testing.T) {
			m := Message{System: "office 1", Status: "firing", Rule: "lag", Subject: text, Text: text}
			raw := composed(t, s, m)
			for line := range strings.SplitSeq(string(raw), "\r\n") {
				if len(line) > lineMax || strings.ContainsFunc(line, func(r rune) bool { return r < ' ' || r > '~' }) {
					t.Errorf("invalid line %q", line)
				}
			}

			got, err := mail.ReadMessage(bytes.NewReader(raw))
			if err != nil {
				t.Fatal(err)
			}

			from, _ := got.Header.AddressList("From")
			to, _ := got.Header.AddressList("To")
			if len(from) != 1 || from[0].Name != "Überwachung" || len(to) != 2 || to[0].Name != "Müller, Jörg" || to[1].Address != "b@example.com" {
				t.Errorf("from %v to %v", from, to)
			}
			if subject, err := new(mime.WordDecoder).DecodeHeader(got.Header.Get("Subject")); err != nil || subject != m.subject() {
				t.Errorf("subject %q, %v; want %q", subject, err, m.subject())
			}
			if body, err := mailText(got); err != nil || string(body) != strings.ReplaceAll(m.body(), "\n", "\r\n") {
				t.Errorf("body %q, %v; want %q", body, err, m.body())
			}
		})
	}
}
