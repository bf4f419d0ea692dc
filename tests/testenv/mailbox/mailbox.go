package mailbox

import (
	"bytes"
	"cmp"
	"crypto/x509"
	_ "embed"
	"encoding/json"
	"encoding/pem"
	"io"
	"mime"
	"mime/quotedprintable"
	"net"
	"net/http/httptest"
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

//go:embed server.py
var serverScript string

// Login is what a server demands after STARTTLS.
type Login struct {
	User, Password string
	Mechanism      string // the only one that it offers: PLAIN or LOGIN
}

// settings is the argument of serverScript.
type settings struct {
	Login
	Address, Dir string
	KeyPair      string // a PEM file
}

// Start starts a server without TLS that ends with the test.
func Start(t testing.TB) *Box {
	t.Helper()
	return start(t, settings{})
}

// StartWithLogin is like Start for a server that accepts mail only after STARTTLS and a login. The
// file ca has its certificate.
func StartWithLogin(t testing.TB, login Login) (_ *Box, ca string) {
	t.Helper()
	web := httptest.NewTLSServer(nil) // its certificate is valid for the loopback address
	web.Close()

	key, err := x509.MarshalPKCS8PrivateKey(web.TLS.Certificates[0].PrivateKey)
	if err != nil {
		t.Fatal(err)
	}

	keyPair := filepath.Join(t.TempDir(), "server.pem")
	text := slices.Concat(
		pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: web.Certificate().Raw}),
		pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}))
	if err := os.WriteFile(keyPair, text, 0o600); err != nil {
		t.Fatal(err)
	}

	return start(t, settings{Login: login, KeyPair: keyPair}), keyPair
}

func start(t testing.TB, s settings) *Box {
	t.Helper()
	if err := exec.Command(python, "-c", "import aiosmtpd").Run(); err != nil {
		testenv.Missing(t, "python3-aiosmtpd is not installed: %v", err)
	}

	b := &Box{t, testenv.Address(t), filepath.Join(t.TempDir(), "mail")}
	s.Address, s.Dir = b.address, b.dir
	argument, err := json.Marshal(s)
	b.check(err)

	server := exec.CommandContext(t.Context(), python, "-W", "ignore", "-c", serverScript, string(argument))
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
