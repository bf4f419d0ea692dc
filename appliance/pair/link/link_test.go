package link

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/netip"
	"strings"
	"testing"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const testSecret = "0123456789abcdefghijklmnopqrstuv"

// member is a primary that knows one partner and one secret.
type member struct {
	partner  ID
	secret   string
	links    chan *Link
	admitted chan ID
}

func (m *member) IsPartner(id ID) bool { return id == m.partner }
func (m *member) Linked(_ ID, l *Link) { m.links <- l }
func (m *member) JoinSecret(ID) string { return m.secret }

func (m *member) Admit(id ID, _ Applicant) (Welcome, *Refusal) {
	m.admitted <- id
	return Welcome{Name: "primary"}, nil
}

func (m *member) SharedSettings() (Settings, error) {
	return Settings{Config: bytes.Repeat([]byte{'#'}, SettingsBytesMax)}, nil
}

func serve(t *testing.T, key Key, partner ID, secret string) (*member, netip.AddrPort) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}

	m := &member{partner: partner, secret: secret, links: make(chan *Link, 1), admitted: make(chan ID, 1)}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error)
	go func() { done <- Serve(ctx, l, key, 2, m) }()

	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	return m, l.Addr().(*net.TCPAddr).AddrPort()
}

func TestPartnersOpenALink(t *testing.T) {
	a, b := NewKey(), NewKey()
	m, at := serve(t, a, b.ID(), "")
	dialed, err := Dial(t.Context(), b, at.String(), a.ID(), 2)
	if err != nil {
		t.Fatal(err)
	}
	defer dialed.Close()

	accepted := <-m.links
	defer accepted.Close()

	if err := Send(dialed, "hello"); err != nil {
		t.Fatal(err)
	}
	if got, err := Receive[string](accepted); got != "hello" || err != nil {
		t.Errorf("received %q, %v", got, err)
	}

	for i, c := range dialed.Data() {
		got := make([]byte, 1)
		_, sent := c.Write([]byte{byte(i)})
		if _, err := io.ReadFull(accepted.Data()[i], got); errors.Join(sent, err) != nil || got[0] != byte(i) {
			t.Errorf("data connection %d: %v, %v, %v", i, got, sent, err)
		}
	}
}

func TestBothSidesAreAuthenticated(t *testing.T) {
	a, b, stranger := NewKey(), NewKey(), NewKey()
	m, at := serve(t, a, b.ID(), "")
	if _, err := Dial(t.Context(), stranger, at.String(), a.ID(), 2); !isRefusal(err) {
		t.Errorf("a stranger dials: %v", err)
	}
	if _, err := Dial(t.Context(), b, at.String(), stranger.ID(), 2); err == nil || !strings.Contains(err.Error(), "not this gateway's partner") {
		t.Errorf("a stranger answers: %v", err)
	}
	if len(m.links) > 0 {
		t.Error("a link was opened")
	}
}

func isRefusal(err error) bool {
	_, is := errors.AsType[*Refusal](err)
	return is
}

func TestJoinNeedsTheSecret(t *testing.T) {
	a, b := NewKey(), NewKey()
	for _, c := range []struct {
		primary, applicant string
		admitted           bool
	}{{testSecret, testSecret, true}, {testSecret, testSecret + "x", false}, {"", "", false}} {
		m, at := serve(t, a, ID{}, c.primary)
		applicant := Applicant{Link: netip.AddrPortFrom(netip.Addr{}, 8482)}
		w, err := Join(t.Context(), b, Token{Primary: at, Secret: c.applicant}, &applicant)
		switch {
		case !c.admitted && (!isRefusal(err) || len(m.admitted) > 0):
			t.Errorf("secret %q joins %q: %v", c.applicant, c.primary, err)
		case c.admitted && (err != nil || w.ID != a.ID() || <-m.admitted != b.ID() || applicant.Link.String() != "127.0.0.1:8482"):
			t.Errorf("join: %+v, %+v, %v", w, applicant, err)
		}
	}
}

// A server that does not know the secret cannot pass off the applicant's own proof as its answer.
func TestJoinAuthenticatesThePrimary(t *testing.T) {
	config, err := NewKey().tlsConfig()
	if err != nil {
		t.Fatal(err)
	}

	l, err := tls.Listen("tcp", "127.0.0.1:0", config)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()

	go func() {
		if c, err := l.Accept(); err == nil {
			defer c.Close()
			p, _ := readMessage[preface](c, prefaceBytesMax)
			_ = writeMessage(c, reply{Welcome: &Welcome{}, Proof: p.Proof})
		}
	}()

	token := Token{Primary: l.Addr().(*net.TCPAddr).AddrPort(), Secret: testSecret}
	if _, err := Join(t.Context(), NewKey(), token, &Applicant{}); !isRefusal(err) {
		t.Errorf("join: %v", err)
	}
}

func FuzzParseToken(f *testing.F) {
	good := Token{netip.MustParseAddrPort("10.0.0.1:8482"), netip.MustParsePrefix("10.0.0.50/24"), testSecret}
	if got, err := ParseToken(good.String()); got != good || err != nil {
		f.Fatalf("%+v, %v", got, err)
	}

	for _, seed := range []string{good.String(), good.String()[:50], "", "weir-join-abc"} {
		f.Add(seed)
	}

	f.Fuzz(func(t *testing.T, s string) {
		token, err := ParseToken(s)
		if err != nil {
			return
		}
		if again, err := ParseToken(token.String()); again != token || err != nil || len(token.Secret) < SecretBytesMin {
			t.Errorf("%q is read as %+v, and then as %+v, %v", s, token, again, err)
		}
	})
}

func FuzzReadPreface(f *testing.F) {
	var good bytes.Buffer
	if err := writeMessage(&good, preface{Version: version, Join: &Applicant{Name: "b"}}); err != nil {
		f.Fatal(err)
	}

	f.Add(good.Bytes())
	f.Add(append([]byte{0, 0, 0x20, 0}, make([]byte, 2*prefaceBytesMax)...))

	f.Fuzz(func(t *testing.T, b []byte) {
		r := bytes.NewReader(b)
		_, _ = readMessage[preface](r, prefaceBytesMax)
		if read := len(b) - r.Len(); read > 4+prefaceBytesMax {
			t.Errorf("%d bytes were read", read)
		}
	})
}

// Only the holder of the token gets the settings, and asking for them admits nobody.
func TestSettingsNeedTheToken(t *testing.T) {
	secret := strings.Repeat("s", SecretBytesMin)
	m, address := serve(t, NewKey(), ID{}, secret)

	got, err := FetchSettings(t.Context(), NewKey(), Token{Primary: address, Secret: secret})
	if err != nil || len(got.Config) != SettingsBytesMax || len(m.admitted) > 0 {
		t.Errorf("%d bytes of settings, %d admitted: %v", len(got.Config), len(m.admitted), err)
	}

	got, err = FetchSettings(t.Context(), NewKey(), Token{Primary: address, Secret: secret + "x"})
	if _, refused := errors.AsType[*Refusal](err); !refused || got.Config != nil {
		t.Errorf("with a wrong secret: %d bytes of settings, %v", len(got.Config), err)
	}
}
