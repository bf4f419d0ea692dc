package link

import (
	"context"
	"crypto/tls"
	"time"
)

// SettingsBytesMax bounds the content of Settings, so that they fit one message.
const SettingsBytesMax = messageBytesMax / 2

// Settings are the parts of the primary's installation that are not mirrored, and that the
// secondary needs too.
type Settings struct {
	Config []byte            `json:"config"`          // YAML, without the keys that belong to one machine
	Files  map[string][]byte `json:"files,omitempty"` // those that Config names, by absolute path
	Hooks  map[string][]byte `json:"hooks,omitempty"` // by path, relative to the directory of the hooks
}

// FetchSettings asks the primary for its settings. The token stays valid.
func FetchSettings(ctx context.Context, key Key, t Token) (Settings, error) {
	c, r, err := open(ctx, key, t.Primary.String(), func(c *tls.Conn, _ ID) (preface, error) {
		own, err := proof(c, t.Secret, sideApplicant)
		return preface{Settings: true, Proof: own}, err
	})
	if err != nil {
		return Settings{}, err
	}
	defer c.Close()

	if !isProof(r.Proof, c.Conn, t.Secret, sidePrimary) {
		return Settings{}, wrongPrimary(t)
	}
	if err := c.SetDeadline(time.Now().Add(handshakeTimeout)); err != nil {
		return Settings{}, err
	}
	return readMessage[Settings](c, messageBytesMax)
}

// sendSettings answers FetchSettings. The peer reports a missing reply.
func (s *server) sendSettings(c conn, peer ID, p preface) {
	secret := s.member.JoinSecret(peer)
	if !isProof(p.Proof, c.Conn, secret, sideApplicant) {
		_ = writeMessage(c, reply{Settings: true, Refusal: tokenRefusal})
		return
	}

	settings, err := s.member.SharedSettings()
	if err != nil {
		refusal := &Refusal{Reason: "the primary cannot read its settings: " + err.Error()}
		_ = writeMessage(c, reply{Settings: true, Refusal: refusal})
		return
	}

	own, _ := proof(c.Conn, secret, sidePrimary) // isProof has just made the same call
	if writeMessage(c, reply{Settings: true, Proof: own}) == nil {
		_ = writeMessage(c, settings)
	}
}
