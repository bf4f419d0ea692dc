package link

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/weirstor/weir/admin/api"
)

// Member is the local member, as its listener sees it. The methods are called from several
// goroutines.
type Member interface {
	// IsPartner reports whether the member with this ID may open a link.
	IsPartner(ID) bool
	// Linked takes over a link that the partner has opened.
	Linked(partner ID, l *Link)
	// JoinSecret returns the secret with which the owner of this ID may join now, or "".
	JoinSecret(ID) string
	// Admit records an applicant who knows the secret as the partner. An error is sent to the
	// applicant.
	Admit(ID, Applicant) (Welcome, *Refusal)
	// SharedSettings returns the settings for an applicant who knows the secret.
	SharedSettings() (Settings, error)
}

// handshakesMax bounds the connections that are not authenticated yet. Beyond it, the oldest one is
// closed.
const handshakesMax = 64

// acceptPause is the delay after a failed accept, such as for lack of file descriptors.
const acceptPause = 100 * time.Millisecond

// server accepts the connections of one listener.
type server struct {
	member Member
	config *tls.Config
	data   int

	mu      sync.Mutex
	name    string // of the incomplete link
	partial Link
}

// Serve accepts links with the given number of data connections, and requests to join, until ctx
// ends. It closes l.
func Serve(ctx context.Context, l net.Listener, key Key, data int, m Member) error {
	config, err := key.tlsConfig()
	if err != nil {
		return errors.Join(err, l.Close())
	}

	s := &server{member: m, config: config, data: data}
	var handshakes sync.WaitGroup
	defer s.partial.Close()
	defer handshakes.Wait()

	context.AfterFunc(ctx, func() { _ = l.Close() })

	var recent [handshakesMax]context.CancelFunc
	for i := 0; ; i = (i + 1) % len(recent) {
		tcp, err := l.Accept()
		if errors.Is(err, net.ErrClosed) {
			return nil
		}

		if err != nil {
			time.Sleep(acceptPause)
			continue
		}

		if recent[i] != nil {
			recent[i]()
		}

		ctx, cancel := context.WithCancel(ctx)
		recent[i] = cancel

		handshakes.Go(func() {
			defer cancel()
			c := conn{tls.Server(tcp, s.config)}
			defer context.AfterFunc(ctx, func() { _ = c.Close() })()
			if kept := s.answer(c); !kept {
				_ = c.Close()
			}
		})
	}
}

// answer reads the preface of a connection and replies. It reports whether the connection has
// become part of a link.
func (s *server) answer(c conn) (kept bool) {
	peer, err := handshake(c)
	if err != nil {
		return false
	}

	p, err := readMessage[preface](c, prefaceBytesMax)
	if err != nil {
		return false
	}

	var r reply
	switch {
	case p.Version != version:
		r.Refusal = &Refusal{Reason: fmt.Sprintf("the gateways use versions %d and %d of the pair's protocol", version, p.Version), Advice: "install the same release on both"}
	case p.Join != nil:
		r = s.join(c, peer, p)
	case p.Settings:
		s.sendSettings(c, peer, p)
		return false
	case !s.member.IsPartner(peer):
		r.Refusal = &Refusal{Reason: "this gateway was removed from the pair"}
	default:
		return s.add(c, peer, p)
	}

	_ = writeMessage(c, r) // the peer reports a missing reply
	return false
}

var tokenRefusal = &Refusal{
	Reason: "the primary does not accept the token: it was used, replaced by a newer one, or has expired",
	Advice: api.Step("create a new token on the primary", "weir pair init"),
}

func (s *server) join(c conn, peer ID, p preface) (r reply) {
	secret := s.member.JoinSecret(peer)
	if !isProof(p.Proof, c.Conn, secret, sideApplicant) {
		return reply{Refusal: tokenRefusal}
	}

	w, refusal := s.member.Admit(peer, *p.Join)
	if refusal != nil {
		return reply{Refusal: refusal}
	}

	r.Proof, _ = proof(c.Conn, secret, sidePrimary) // isProof has just made the same call
	r.Welcome = &w
	return r
}

// add appends c to the link that the partner is opening. The partner opens one connection after the
// other.
func (s *server) add(c conn, peer ID, p preface) (kept bool) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if p.Index == 0 {
		s.partial.Close()
		s.name, s.partial = p.Link, Link{}
	}

	if p.Link != s.name || p.Index != len(s.partial.conns) || writeMessage(c, reply{}) != nil || c.SetDeadline(time.Time{}) != nil {
		return false
	}

	if s.partial.conns = append(s.partial.conns, c); len(s.partial.conns) == 1+s.data {
		complete := s.partial
		s.name, s.partial = "", Link{}
		s.member.Linked(peer, &complete)
	}

	return true
}
