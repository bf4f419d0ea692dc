package alerts

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	// turnEvery is the time that each node has to deliver a mail and to publish that, before the
	// next node sends it.
	turnEvery = 45 * time.Second
	sentFor   = 24 * time.Hour
	sentMax   = 256
)

// SentMail records the delivery of a mail.
type SentMail struct {
	Topic string    `json:"topic"` // a digest of the mailbox and of Message.Topic
	State string    `json:"state"`
	At    time.Time `json:"at"` // when it was due
}

// Peer is another node.
type Peer struct {
	Before    bool // it is reachable, and has its turn before this node
	Mailboxes []string
	Sent      []SentMail
}

// Outbox keeps nodes with the same recipients from sending the same mail. They take turns, and a
// node drops a mail only if another has delivered it, so a fault causes a duplicate and not a loss.
// The zero value is ready, and safe for concurrent use.
type Outbox struct {
	mu    sync.Mutex
	sent  []SentMail // oldest first
	peers []Peer
}

// SetPeers replaces what is known about the other nodes.
func (o *Outbox) SetPeers(peers []Peer) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.peers = peers
}

// Sent returns the latest deliveries of this daemon.
func (o *Outbox) Sent() []SentMail {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.Clone(o.sent)
}

// Record adds deliveries.
func (o *Outbox) Record(sent ...SentMail) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.sent = append(o.sent, sent...)
	o.sent = o.sent[max(0, len(o.sent)-sentMax):]
}

// delay returns how long this node leaves a mail to the others.
func (o *Outbox) delay(mailbox string) (d time.Duration) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, p := range o.peers {
		if p.Before && slices.Contains(p.Mailboxes, mailbox) {
			d += turnEvery
		}
	}
	return d
}

// sentByPeer reports whether another node has said the same as m, either since m was due or as the
// last word on its topic.
func (o *Outbox) sentByPeer(m SentMail) bool {
	o.mu.Lock()
	defer o.mu.Unlock()

	last := SentMail{At: m.At.Add(-sentFor)}
	for _, p := range o.peers {
		for _, s := range p.Sent {
			if s.Topic == m.Topic && s.State == m.State && s.At.After(m.At.Add(-turnEvery/2)) {
				return true
			} else if s.Topic == m.Topic && s.At.After(last.At) {
				last = s
			}
		}
	}

	return last.State == m.State && !slices.ContainsFunc(o.sent, func(s SentMail) bool { return s.Topic == m.Topic && s.At.After(last.At) })
}

// mailbox identifies the recipients without revealing them.
func (s *mailer) mailbox() string { return Digest(slices.Sorted(slices.Values(s.conf.To))...) }

// Digest returns a short hash of some texts.
func Digest(texts ...string) string {
	return fmt.Sprintf("%.8x", sha256.Sum256([]byte(strings.Join(texts, "\n"))))
}
