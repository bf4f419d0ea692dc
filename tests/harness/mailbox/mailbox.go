package mailbox

import (
	"bytes"
	"cmp"
	"io"
	"mime"
	"mime/quotedprintable"
	"net"
	"net/mail"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/tests/testenv"
)

// python is the interpreter for which the distribution installs its packages.
const python = "/usr/bin/python3"

// Box is a mail server on the loopback interface.
type Box struct {
	t            testing.TB
	address, dir string
}

// Mail is a decoded mail.
type Mail struct {
	Subject, Body string

	id string // begins with the time of the mail
}

// Start starts a server that ends with the test.
func Start(t testing.TB) *Box {
	t.Helper()
	if err := exec.Command(python, "-c", "import aiosmtpd").Run(); err != nil {
		testenv.Missing(t, "python3-aiosmtpd is not installed: %v", err)
	}

	b := &Box{t, testenv.Address(t), filepath.Join(t.TempDir(), "mail")}
	server := exec.CommandContext(t.Context(), python, "-m", "aiosmtpd", "--nosetuid", "--listen", b.address, "--class", "aiosmtpd.handlers.Mailbox", b.dir)
	server.Stderr, server.SysProcAttr = os.Stderr, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	b.check(server.Start())
	t.Cleanup(func() { _ = server.Wait() }) // the context has killed it

	testenv.Eventually(t, "the mail server listens", func() error {
		conn, err := net.Dial("tcp", b.address)
		if err != nil {
			return err
		}
		return conn.Close()
	})

	return b
}

// Receiver returns the request that makes a daemon send its mails to b.
func (b *Box) Receiver() api.ReceiverCreate {
	return api.ReceiverCreate{
		MailServer: b.address,
		TLS:        "off",
		From:       "weir@example.com",
		To:         []string{"owner@example.com"},
	}
}

// Mails returns the mails so far in their order, without test messages.
func (b *Box) Mails() (out []Mail) {
	b.t.Helper()
	files, err := filepath.Glob(filepath.Join(b.dir, "new", "*"))
	b.check(err)

	for _, file := range files {
		data, err := os.ReadFile(file)
		b.check(err)
		m, err := mail.ReadMessage(bytes.NewReader(data))
		b.check(err)

		if m.Header.Get("Content-Transfer-Encoding") == "quoted-printable" {
			m.Body = quotedprintable.NewReader(m.Body)
		}

		body, err := io.ReadAll(m.Body)
		b.check(err)
		subject, err := new(mime.WordDecoder).DecodeHeader(m.Header.Get("Subject"))
		b.check(err)

		if !strings.Contains(subject, "] Test message") {
			out = append(out, Mail{subject, string(body), m.Header.Get("Message-ID")})
		}
	}

	slices.SortFunc(out, func(a, b Mail) int { return cmp.Compare(a.id, b.id) })
	return out
}

func (b *Box) check(err error) {
	b.t.Helper()
	if err != nil {
		b.t.Fatal(err)
	}
}
