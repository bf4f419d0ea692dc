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

// How hard a message is tried.
const (
	sendTimeout  = 20 * time.Second // one try
	sendTries    = 12               // within about six minutes: longer than a receiver takes to restart
	sendDelayMin = time.Second
	sendDelayMax = time.Minute
	queueMax     = 64 // messages that wait for one receiver, that under way among them
)

// Receivers returns those that are configured.
func Receivers(c config.Alerts) (out []Receiver) {
	for _, w := range c.Webhooks {
		out = append(out, &webhook{w})
	}
	for _, s := range c.SMTP {
		out = append(out, &mailer{conf: s})
	}
	return out
}

// Sender brings messages to receivers, each in order, in a goroutine for each receiver. Safe for concurrent use.
//
// A message waits until it was taken, refused or given up; Waiting lists those for whoever keeps them over a restart, so
// that each is sent at least once.
type Sender struct {
	log     *slog.Logger
	changed func() // called when a message waits no more, without a lock
	pause   func(ctx context.Context, d time.Duration)
	cancel  context.CancelFunc
	wg      sync.WaitGroup
	lines   []*line
}

// line is what waits for one receiver.
type line struct {
	to   Receiver
	more chan struct{} // holds one token after something began to wait

	mu      sync.Mutex
	waiting []Message // in order; the first is under way
	last    error     // of the latest try; nil: it was delivered, or there was none
}

// NewSender starts a goroutine for each receiver; Close ends them. It calls changed, in these goroutines, whenever
// Waiting has become shorter.
func NewSender(to []Receiver, changed func(), log *slog.Logger) *Sender {
	return newSender(to, changed, log, pause)
}

func newSender(to []Receiver, changed func(), log *slog.Logger, wait func(context.Context, time.Duration)) *Sender {
	ctx, cancel := context.WithCancel(context.Background())
	s := &Sender{log: log, changed: changed, pause: wait, cancel: cancel}
	for _, r := range to {
		l := &line{to: r, more: make(chan struct{}, 1)}
		s.lines = append(s.lines, l)
		s.wg.Add(1)
		go s.run(ctx, l)
	}
	return s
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

// Close ends what is under way; Waiting says what was not sent.
func (s *Sender) Close() {
	s.cancel()
	s.wg.Wait()
}

// Send queues m for all receivers. One for which queueMax wait loses the oldest that is not under way.
func (s *Sender) Send(m Message) {
	for _, l := range s.lines {
		s.queue(l, m)
	}
}

func (s *Sender) queue(l *line, m Message) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.waiting) == queueMax {
		s.log.Error("an alert was not sent: too many wait", "to", l.to.Name(), "rule", l.waiting[1].Rule, "subject", l.waiting[1].Subject)
		l.waiting = slices.Delete(l.waiting, 1, 2)
	}
	l.waiting = append(l.waiting, m)
	select {
	case l.more <- struct{}{}:
	default:
	}
}

// Waiting lists what waits, by receiver, in the order of the configuration.
func (s *Sender) Waiting() (out []Queue) {
	for _, l := range s.lines {
		l.mu.Lock()
		if len(l.waiting) > 0 {
			out = append(out, Queue{l.to.Name(), slices.Clone(l.waiting)})
		}
		l.mu.Unlock()
	}
	return out
}

// Resume queues what waited before a restart. What waited for a receiver that is not configured any more is dropped.
func (s *Sender) Resume(waited []Queue) {
	for _, l := range s.lines {
		i := slices.IndexFunc(waited, func(q Queue) bool { return q.Receiver == l.to.Name() })
		if i < 0 {
			continue
		}
		for _, m := range waited[i].Messages {
			s.queue(l, m)
		}
		waited = slices.Delete(slices.Clone(waited), i, i+1) // the next of the same name has a queue of its own
	}
}

func (s *Sender) run(ctx context.Context, l *line) {
	defer s.wg.Done()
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
		err := s.try(ctx, l, m)
		if err != nil && ctx.Err() != nil {
			return // it still waits
		}
		if err != nil {
			s.log.Error("an alert was not sent", "to", l.to.Name(), "rule", m.Rule, "subject", m.Subject, "error", err)
		}
		l.done()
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

func (l *line) done() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.waiting = slices.Delete(l.waiting, 0, 1)
}

// try sends one message, sendTries times at most.
func (s *Sender) try(ctx context.Context, l *line, m Message) error {
	delay := sendDelayMin
	for n := 1; ; n++ {
		err := once(ctx, l.to, m)
		l.mu.Lock()
		l.last = err
		l.mu.Unlock()
		if err == nil || errors.Is(err, errFinal) || ctx.Err() != nil {
			return err
		}
		if n == sendTries {
			return fmt.Errorf("given up after %d tries: %w", n, err)
		}
		s.pause(ctx, delay)
		delay = backoff.Policy{First: sendDelayMin, Max: sendDelayMax}.Next(delay)
	}
}

func once(ctx context.Context, to Receiver, m Message) error {
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	return to.Send(ctx, m)
}

// Outcome is how one receiver took the latest message.
type Outcome struct {
	Receiver string
	Err      error
}

// Outcomes lists the receivers.
func (s *Sender) Outcomes() (out []Outcome) {
	for _, l := range s.lines {
		l.mu.Lock()
		out = append(out, Outcome{l.to.Name(), l.last})
		l.mu.Unlock()
	}
	return out
}

// Test sends m to each receiver once, at the same time, and returns when all have answered.
func (s *Sender) Test(ctx context.Context, m Message) []Outcome {
	out := make([]Outcome, len(s.lines))
	var wg sync.WaitGroup
	for i, l := range s.lines {
		wg.Go(func() { out[i] = Outcome{l.to.Name(), once(ctx, l.to, m)} })
	}
	wg.Wait()
	return out
}
