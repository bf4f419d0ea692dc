package alerts

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"io"
	"mime"
	"mime/quotedprintable"
	"net/mail"
	"regexp"
	"strings"
	"time"
)

// mailLineMax is the longest line of a mail, in bytes without CRLF (RFC 5322, section 2.1.1).
const mailLineMax = 998

var (
	// needsEncoding matches text that is not 7-bit data (RFC 2045, section 2.7).
	needsEncoding = regexp.MustCompile(fmt.Sprintf(`[^\t\n -~]|.{%d}`, mailLineMax))
	// notInMessageID matches the characters that the host part of a Message-ID should not have.
	notInMessageID = regexp.MustCompile(`[^\w.-]`)
)

// compose formats m as a mail (RFC 5322). It encodes names, subject and text as ASCII, because a
// server without SMTPUTF8 and 8BITMIME may reject anything else. Dot-stuffing is left to the SMTP
// client.
func (s *mailer) compose(m Message) []byte {
	var b bytes.Buffer
	head := func(name, value string) { b.WriteString(foldHeader(name + ": " + value)) }
	head("From", mailboxes(s.conf.From))
	head("To", mailboxes(s.conf.To...))
	head("Subject", mime.QEncoding.Encode("utf-8", oneLine(m.subject())))
	head("Date", m.At.Format(time.RFC1123Z))

	// Mail services deduplicate by Message-ID, so the ID is the same for each retry and differs
	// between the subjects of one rule.
	head("Message-ID", fmt.Sprintf("<%d.%s.%.8x.weir@%s>", m.At.UnixNano(), m.Rule, sha256.Sum256([]byte(m.Subject)), notInMessageID.ReplaceAllString(m.System, "-")))
	head("Auto-Submitted", "auto-generated")
	head("MIME-Version", "1.0")
	head("Content-Type", "text/plain; charset=utf-8")

	body := strings.ReplaceAll(m.body(), "\r\n", "\n")
	if !needsEncoding.MatchString(body) {
		b.WriteString("\r\n" + strings.ReplaceAll(body, "\n", "\r\n"))
		return b.Bytes()
	}

	head("Content-Transfer-Encoding", "quoted-printable")
	b.WriteString("\r\n")
	w := quotedprintable.NewWriter(&b)
	_, _ = io.WriteString(w, body) // writing to a buffer cannot fail
	_ = w.Close()
	return b.Bytes()
}

// mailboxes formats addresses for a header, with their display names encoded (RFC 2047).
func mailboxes(list ...string) string {
	var out []string
	for _, text := range list {
		if a, err := mail.ParseAddress(text); err == nil && a.Name != "" {
			text = a.String()
		}
		out = append(out, oneLine(text))
	}
	return strings.Join(out, ", ")
}

// foldHeader ends a header line with CRLF, and breaks it at spaces if it is too long (RFC 5322,
// section 2.2.3).
func foldHeader(line string) string {
	var b strings.Builder
	for len(line) > mailLineMax {
		i := strings.LastIndexByte(line[:mailLineMax], ' ')
		if i <= 0 {
			break
		}
		b.WriteString(line[:i] + "\r\n")
		line = line[i:]
	}
	return b.String() + line + "\r\n"
}

// oneLine replaces line breaks with spaces, so that a name cannot inject a header.
func oneLine(s string) string { return strings.NewReplacer("\r", " ", "\n", " ").Replace(s) }
