package alerts

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/target/backoff"
)

// Limits for delivering a message.
const (
	sendTimeout  = 20 * time.Second // per attempt
	sendTries    = 12               // in a row, which takes about six minutes; then the next message has its turn
	sendDelayMin = time.Second
	sendDelayMax = time.Minute
	queueMax     = 64 // messages queued per receiver, beyond which the dispensable ones are dropped
)

// Receivers returns the configured webhooks and mail servers.
func Receivers(c config.Alerts) (out []Receiver) {
	for _, w := range c.Webhooks {
		out = append(out, &webhook{conf: w})
	}
	for _, s := range c.SMTP {
		out = append(out, &mailer{conf: s})
	}
	return out
}

// Sender delivers messages in order, with one goroutine per receiver. It is safe for concurrent
// use.
//
// A message stays queued until it is delivered or rejected, however long the receiver is away,
// unless a later message about the same alert replaces it. The caller can persist the result of
// Waiting across a restart, so that each message is sent at least once.
type Sender struct {
	Outbox Outbox

	log     *slog.Logger
	changed func() // called without a lock after a message has left its queue
	pause   func(ctx context.Context, d time.Duration)
	ctx     context.Context // ends with Close
	cancel  context.CancelFunc
	wg      sync.WaitGroup

	mu    sync.Mutex // also makes checking ctx and adding to wg atomic
	lines []*line    // replaced, never modified
}

// line is the message queue of one receiver.
type line struct {
	to   Receiver
	id   string // empty for a receiver from the configuration
	stop context.CancelFunc
	more chan struct{} // holds one token after a message was queued

	mu      sync.Mutex
	waiting []Message // in order; the first is being sent
	last    error     // error of the latest attempt; nil after success or before any attempt
}

// NewSender starts a goroutine for each receiver, and Close stops them. These goroutines call
// changed whenever they have removed a message from a queue.
func NewSender(to []Receiver, changed func(), log *slog.Logger) *Sender {
	return newSender(to, changed, log, pause)
}

func newSender(to []Receiver, changed func(), log *slog.Logger, wait func(context.Context, time.Duration)) *Sender {
	ctx, cancel := context.WithCancel(context.Background())
	s := &Sender{log: log, changed: changed, pause: wait, ctx: ctx, cancel: cancel}
	for _, r := range to {
		s.Add("", r)
	}
	return s
}

// Add starts to deliver later messages to another receiver. It does nothing after Close.
func (s *Sender) Add(id string, to Receiver) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ctx.Err() != nil {
		return
	}
	ctx, stop := context.WithCancel(s.ctx)
	l := &line{to: to, id: id, stop: stop, more: make(chan struct{}, 1)}
	s.lines = append(slices.Clip(s.lines), l)
	s.wg.Go(func() { s.run(ctx, l) })
}

// Remove stops the deliveries to the receiver that was added with id, and drops its queue.
func (s *Sender) Remove(id string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if i := slices.IndexFunc(s.lines, func(l *line) bool { return l.id == id }); i >= 0 {
		s.lines[i].stop()
		s.lines = slices.Delete(slices.Clone(s.lines), i, i+1)
	}
}

func (s *Sender) all() []*line {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.lines
}

// pause waits for d or the end of ctx.
func pause(ctx context.Context, d time.Duration) {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-ctx.Done():
	case <-t.C:
	}
}

// Close cancels the deliveries in progress. Waiting then lists the unsent messages.
func (s *Sender) Close() {
	s.mu.Lock()
	s.cancel()
	s.mu.Unlock()
	s.wg.Wait()
}

// Send queues m for the mail receivers if it has a Topic, and otherwise for the webhooks. A full
// queue drops an outdated message or a resolved alert, but never an alert that still fires.
func (s *Sender) Send(m Message) {
	for _, l := range s.all() {
		if _, isMail := l.to.(*mailer); isMail == (m.Topic != "") {
			s.queue(l, m)
		}
	}
}

// MailReport queues m for the mail receivers that want a report at this interval.
func (s *Sender) MailReport(every string, m Message) {
	for _, l := range s.all() {
		if to, ok := l.to.(*mailer); ok && to.conf.Report == every {
			s.queue(l, m)
		}
	}
}

// WantsReport reports whether any receiver gets the site report.
func (s *Sender) WantsReport() bool {
	return slices.ContainsFunc(s.all(), func(l *line) bool {
		to, ok := l.to.(*mailer)
		return ok && to.conf.Report != ""
	})
}

// Mailboxes identifies the recipients of each mail receiver for the other nodes.
func (s *Sender) Mailboxes() (out []string) {
	for _, l := range s.all() {
		if to, ok := l.to.(*mailer); ok {
			out = append(out, to.mailbox())
		}
	}
	return out
}

func (s *Sender) queue(l *line, m Message) {
	l.mu.Lock()
	defer l.mu.Unlock()

	l.waiting = append(l.waiting, m)
	if i := dispensable(l.waiting); i > 0 {
		s.log.Error("an alert was not sent, because too many are queued", "to", l.to.Name(), "rule", l.waiting[i].Rule, "subject", l.waiting[i].Subject)
		l.waiting = slices.Delete(l.waiting, i, i+1)
	}

	select {
	case l.more <- struct{}{}:
	default:
	}
}

// dispensable returns the index of the message that a full queue can best do without, or 0 if there
// is none. The first message is being sent, and stays.
func dispensable(queue []Message) int {
	if len(queue) <= queueMax {
		return 0
	}

	for i := 1; i < len(queue); i++ {
		if slices.ContainsFunc(queue[i+1:], queue[i].sameMatter) {
			return i
		}
	}
	return 1 + slices.IndexFunc(queue[1:], func(m Message) bool { return m.Status == StatusResolved })
}

// Waiting returns the nonempty queues, in the order of the receivers in the configuration.
func (s *Sender) Waiting() (out []Queue) {
	for _, l := range s.all() {
		l.mu.Lock()
		if len(l.waiting) > 0 {
			out = append(out, Queue{l.to.Name(), slices.Clone(l.waiting)})
		}
		l.mu.Unlock()
	}
	return out
}

// Resume queues the messages that were waiting before a restart. It drops those whose receiver is
// no longer configured.
func (s *Sender) Resume(waited []Queue) {
	for _, l := range s.all() {
		i := slices.IndexFunc(waited, func(q Queue) bool { return q.Receiver == l.to.Name() })
		if i < 0 {
			continue
		}
		for _, m := range waited[i].Messages {
			s.queue(l, m)
		}
		waited = slices.Delete(slices.Clone(waited), i, i+1) // another receiver of the same name has its own queue
	}
}

func (s *Sender) run(ctx context.Context, l *line) {
	for {
		m, ok := l.first()
		if !ok {
			select {
			case <-ctx.Done():
				return
			case <-l.more:
			}
			continue
		}

		err := s.deliver(ctx, l, m)
		if err != nil && ctx.Err() != nil {
			return // the message stays queued
		}

		again := l.done(err)
		if again {
			s.log.Warn("an alert has not been sent yet, and stays queued", "to", l.to.Name(), "rule", m.Rule, "subject", m.Subject, "err", err)
		} else if err != nil {
			s.log.Error("an alert was not sent", "to", l.to.Name(), "rule", m.Rule, "subject", m.Subject, "err", err)
		}
		s.changed()
	}
}

func (l *line) first() (Message, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.waiting) == 0 {
		return Message{}, false
	}
	return l.waiting[0], true
}

// done ends the turn of the first message, and reports whether it will have another. After a
// failure that may pass, the message moves to the end, so that one message on which the receiver
// always fails cannot hold up the others.
func (l *line) done(err error) (again bool) {
	l.mu.Lock()
	defer l.mu.Unlock()

	m := l.waiting[0]
	l.waiting = slices.Delete(l.waiting, 0, 1)
	if err == nil || errors.Is(err, errFinal) || slices.ContainsFunc(l.waiting, m.sameMatter) {
		return false
	}

	l.waiting = append(l.waiting, m)
	return true
}

// deliver sends m, unless it is a mail that another node delivers before this node's turn.
func (s *Sender) deliver(ctx context.Context, l *line, m Message) error {
	to, isMail := l.to.(*mailer)
	if !isMail || m.Topic == "" {
		return s.try(ctx, l, m)
	}
	if delay := s.Outbox.delay(to.mailbox()); delay > 0 {
		s.pause(ctx, min(delay, time.Until(m.At.Add(delay))))
	}

	mail := SentMail{Digest(to.mailbox(), m.Topic), m.State, m.At}
	if s.Outbox.sentByPeer(mail) {
		return nil
	}

	err := s.try(ctx, l, m)
	if err == nil {
		s.Outbox.Record(mail)
	}
	return err
}

// try sends one message, with at most sendTries attempts.
func (s *Sender) try(ctx context.Context, l *line, m Message) error {
	delay := sendDelayMin
	for n := 1; ; n++ {
		err := SendOnce(ctx, l.to, m)
		l.mu.Lock()
		l.last = err
		l.mu.Unlock()

		if err == nil || errors.Is(err, errFinal) || ctx.Err() != nil {
			return err
		}
		if n == sendTries {
			return fmt.Errorf("failed after %d attempts: %w", n, err)
		}

		s.pause(ctx, delay)
		delay = backoff.Policy{First: sendDelayMin, Max: sendDelayMax}.Next(delay)
	}
}

// SendOnce makes one attempt to deliver m, with a time limit.
func SendOnce(ctx context.Context, to Receiver, m Message) error {
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	return to.Send(ctx, m)
}

// Outcome is the result of a delivery attempt to one receiver.
type Outcome struct {
	ID       string // as given to Add
	Receiver string
	Err      error
	To       string // see Recipients
}

// Outcomes returns the result of the latest attempt for each receiver.
func (s *Sender) Outcomes() (out []Outcome) {
	for _, l := range s.all() {
		l.mu.Lock()
		out = append(out, Outcome{l.id, l.to.Name(), l.last, Recipients(l.to)})
		l.mu.Unlock()
	}
	return out
}

// Test sends m to all receivers concurrently, without retries, and waits for the results.
func (s *Sender) Test(ctx context.Context, m Message) []Outcome {
	lines := s.all()
	out := make([]Outcome, len(lines))
	var wg sync.WaitGroup
	for i, l := range lines {
		wg.Go(func() { out[i] = Outcome{l.id, l.to.Name(), SendOnce(ctx, l.to, m), Recipients(l.to)} })
	}
	wg.Wait()
	return out
}
