package alerts

import (
	"cmp"
	"context"
	"crypto/sha256"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/textproto"
	"os"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/wneessen/go-mail"
	"github.com/wneessen/go-mail/smtp"

	"github.com/weirstor/weir/appliance/config"
)

type mailer struct {
	conf     config.SMTP
	password string // applies if conf names no file

	mu struct {
		sync.Mutex
		of   Message          // the most recently attempted message
		done map[string]error // recipients not to retry: delivered (nil) or permanently rejected
	}
}

// quitTimeout is how long to wait for the reply to QUIT.
const quitTimeout = 2 * time.Second

var _ Receiver = (*mailer)(nil)

// Recipients lists the addresses that get a receiver's mails. It returns "" for a webhook.
func Recipients(r Receiver) string {
	if s, isMail := r.(*mailer); isMail {
		return strings.Join(s.conf.To, ", ")
	}
	return ""
}

func (s *mailer) Name() string {
	if s.conf.Report != "" {
		return "mail server " + s.conf.Server + " (" + s.conf.Report + " report)"
	}
	return "mail server " + s.conf.Server
}

// Send implements Receiver (RFC 5321; STARTTLS: RFC 3207; implicit TLS: RFC 8314, section 3.3).
// Each recipient gets m once, regardless of retries and of failures for other recipients.
func (s *mailer) Send(ctx context.Context, m Message) error {
	done := s.recipientResults(m)
	err := s.deliver(ctx, m, done)
	if err != nil && !permanent(err) {
		return fmt.Errorf("%s: %w", s.Name(), err)
	}

	for _, to := range s.conf.To {
		err = errors.Join(err, done[to])
	}

	if err != nil {
		return fmt.Errorf("%w: %s: %w", errFinal, s.Name(), err)
	}
	return nil
}

// recipientResults returns the results per recipient of earlier attempts to send m, for the caller
// to extend. One map is enough, because alerts are sent sequentially. Test messages run
// concurrently and are not retried, so they get a new map.
func (s *mailer) recipientResults(m Message) map[string]error {
	if m.Status == StatusTest {
		return map[string]error{}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.done == nil || s.mu.of != m {
		s.mu.of, s.mu.done = m, map[string]error{}
	}
	return s.mu.done
}

// permanent reports whether err is a permanent SMTP failure, which must not be retried (RFC 5321,
// section 4.2.1).
func permanent(err error) bool {
	var answer *textproto.Error
	return errors.As(err, &answer) && answer.Code >= 500
}

// deliver leads the session itself, because mail.Client sends to nobody if the server refuses one
// recipient, and cannot be cancelled once it has connected.
func (s *mailer) deliver(ctx context.Context, m Message, done map[string]error) error {
	host, _, err := net.SplitHostPort(s.conf.Server)
	if err != nil {
		return err
	}

	conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", s.conf.Server)
	if err != nil {
		return err
	}
	defer conn.Close()

	plain := conn
	stop := context.AfterFunc(ctx, func() { _ = plain.SetDeadline(time.Unix(1, 0)) }) // interrupts pending I/O
	defer stop()

	conf, err := trust(s.conf.CAFile)
	if err != nil {
		return err
	}

	conf.ServerName = host
	if s.conf.TLS == "tls" {
		conn = tls.Client(conn, conf)
	}

	c, err := smtp.NewClient(conn, host)
	if err != nil {
		return err
	}
	defer c.Close()

	name, _ := os.Hostname() // without a host name, greeting uses the address
	if err := c.Hello(cmp.Or(s.conf.Hello, greeting(name, conn.LocalAddr().(*net.TCPAddr).IP))); err != nil {
		return fmt.Errorf("greeting (the setting hello gives it another name): %w", err)
	}

	if s.conf.TLS == "starttls" {
		if err := c.StartTLS(conf); err != nil {
			return fmt.Errorf("STARTTLS: %w", err)
		}
	}

	if err := s.login(ctx, c, host); err != nil {
		return fmt.Errorf("login as %s: %w", s.conf.User, err)
	}

	err = s.write(c, m, done)
	_ = conn.SetDeadline(time.Now().Add(quitTimeout))
	_ = c.Quit() // the server accepted the mail when it acknowledged the end of the data (RFC 5321, section 4.1.1.4)
	return err
}

// greeting returns the name for EHLO: the fully qualified host name, or else an address literal
// (RFC 5321, section 4.1.4). Relays close the connection on "localhost".
func greeting(name string, address net.IP) string {
	switch {
	case strings.Contains(name, ".") && !strings.HasPrefix(name, "localhost."):
		return name
	case address.To4() == nil:
		return "[IPv6:" + address.String() + "]"
	}
	return "[" + address.String() + "]"
}

// write sends m to the recipients that are not in done, and records their results there. The server
// accepts or rejects each recipient separately (RFC 5321, section 3.3).
func (s *mailer) write(c *smtp.Client, m Message, done map[string]error) error {
	msg, err := s.compose(m)
	if err != nil {
		return err
	}

	from, err := msg.GetSender(false)
	if err != nil {
		return err
	}
	if err := c.Mail(from); err != nil {
		return fmt.Errorf("%s: %w", s.conf.From, err)
	}

	addresses, err := msg.GetRecipients() // in the order of conf.To
	if err != nil {
		return err
	}

	var taken []string
	var later error
	for i, to := range s.conf.To {
		if _, ok := done[to]; ok {
			continue
		}
		switch err := c.Rcpt(addresses[i]); {
		case err == nil:
			taken = append(taken, to)
		case permanent(err):
			done[to] = fmt.Errorf("%s: %w", to, err)
		default:
			later = fmt.Errorf("%s: %w", to, err)
		}
	}

	if len(taken) == 0 {
		return later
	}

	w, err := c.Data()
	if err != nil {
		return err
	}
	if _, err := msg.WriteTo(w); err != nil {
		return err
	}
	if err := w.Close(); err != nil {
		return err
	}

	for _, to := range taken {
		done[to] = nil
	}

	return later
}

// notInMessageID matches the characters that the host part of a Message-ID should not have.
var notInMessageID = regexp.MustCompile(`[^\w.-]`)

// compose returns the mail for m.
func (s *mailer) compose(m Message) (*mail.Msg, error) {
	msg := mail.NewMsg(mail.WithNoDefaultUserAgent())
	msg.Subject(strings.NewReplacer("\r", " ", "\n", " ").Replace(m.subject()))
	msg.SetDateWithValue(m.At)
	msg.SetGenHeader("Auto-Submitted", "auto-generated")
	msg.SetBodyString(mail.TypeTextPlain, m.body())

	// Mail services deduplicate by Message-ID, so the ID is the same for each retry and differs
	// between the subjects of one rule.
	msg.SetMessageIDWithValue(fmt.Sprintf("%d.%s.%.8x.weir@%s",
		m.At.UnixNano(), m.Rule, sha256.Sum256([]byte(m.Subject)), notInMessageID.ReplaceAllString(m.System, "-")))

	if err := msg.From(s.conf.From); err != nil {
		return nil, err
	}
	return msg, msg.To(s.conf.To...)
}
