package protectservice

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/target/stall"
)

const (
	reportWait   = 2 * time.Second        // the longest time for which a report waits for new orders
	confirmWait  = 100 * time.Millisecond // the same while a caller waits for the next report to confirm a pause or a stop
	offlineAfter = 30 * time.Second       // without a call from the protector
	warningsMax  = 16
)

// request is a caller's wait for a round that begins after it. If that round is sealed, the caller
// has a hold.
type request struct {
	id   string
	kind requestKind
	done chan error // receives the outcome

	check     []*intercept.Volume // to be compared in full
	progress  func(api.Progress)  // of a checkRound
	neglected bool                // the round has left part of check to the next one; set before done
}

type requestKind int

const (
	anyRound     requestKind = iota
	catchUpRound             // the wait also ends if the machine writes too much for a round to be sealed
	checkRound               // see followCheck
	lastRound                // the source must be stopped first, so only a round that names the request serves it
	stopCheck                // no round serves it, but a report that the source is still stopped
)

// clean makes a text from a protector safe to print and to store.
func clean(text string) string {
	return strings.Map(func(r rune) rune {
		if r != '\n' && !unicode.IsPrint(r) {
			return ' '
		}
		return r
	}, text[:min(len(text), textBytesMax)])
}

func (m *machine) touch() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.contact = time.Now()
}

// offlineLocked reports whether the protector has stopped calling. A round with a longer lease
// counts as contact.
func (m *machine) offlineLocked() bool { return m.round == nil && time.Since(m.contact) > offlineAfter }

// receive records a report, and returns the orders once they differ from those that the protector
// has, or after reportWait.
func (m *machine) receive(ctx context.Context, in api.ProtectorReport) (api.ProtectorOrders, error) {
	if err := m.note(in); err != nil {
		return api.ProtectorOrders{}, err
	}

	m.mu.Lock()
	checking := m.checkingStopLocked()
	m.mu.Unlock()

	wait := reportWait
	if pause := m.pauseName(); checking || (pause != "" && pause != in.Paused) {
		wait = confirmWait
	}

	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()

	for {
		orders, changed := m.orders()
		if orders.Version != in.Seen {
			return orders, nil
		}
		select {
		case <-changed:
		case <-m.life.Done():
			return orders, nil
		case <-ctx.Done():
			return orders, nil
		}
	}
}

// cleanWarnings returns a limited number of a protector's texts, each made safe to show.
func cleanWarnings(texts []string) (out []string) {
	for _, text := range texts[:min(len(texts), warningsMax)] {
		out = append(out, clean(text))
	}
	return out
}

func (m *machine) note(in api.ProtectorReport) error {
	in.Error, in.Waiting, in.Compare = clean(in.Error), clean(in.Waiting), clean(in.Compare)
	in.Warnings, in.Uncopied = cleanWarnings(in.Warnings), cleanWarnings(in.Uncopied)

	m.mu.Lock()
	if in.Paused != m.report.Paused {
		m.notifyLocked()
	}

	m.report, m.contact, m.reported = in, time.Now(), m.sys.Now()
	if m.round != nil && m.round.id == in.Round {
		m.round.renewed = time.Now()
	}
	if i := m.requestLocked(in.Failed); i >= 0 {
		m.answerLocked(slices.Clone(m.requests[:i+1]), m.failureLocked(in.Error))
	}
	if i := m.requestLocked(in.Stopped); i >= 0 && m.requests[i].kind == stopCheck {
		m.answerLocked([]*request{m.requests[i]}, nil)
	}
	m.mu.Unlock()

	if !in.Removed {
		return nil
	}

	m.changing.Lock()
	defer m.changing.Unlock()

	r := m.stored.Load()
	if m.ended(r) == "" || r.Removed || m.life.Err() != nil {
		return nil
	}
	return m.change(func(r *record) { r.Removed = true })
}

// orders returns the current orders, and a channel that is closed when they may have changed.
func (m *machine) orders() (api.ProtectorOrders, <-chan struct{}) {
	m.mu.Lock()
	defer m.mu.Unlock()

	r := m.stored.Load()
	out := api.ProtectorOrders{
		Every:    r.Every,
		Quiesce:  m.quiesce,
		Stop:     m.ended(r),
		Pause:    m.pauseName(),
		Protocol: api.RoundProtocolUncopied,
	}

	if n := len(m.requests); n > 0 {
		out.Request = m.requests[n-1].id
		out.CheckStop = m.checkingStopLocked()
	}

	out.Compare = !m.pointFirst && m.checks.Load().comparingSoon()
	out.Version = fmt.Sprintf("%g/%t/%s/%s/%s/%t", out.Every, out.Quiesce, out.Stop, out.Request, out.Pause, out.Compare)
	return out, m.changed
}

// checkingStopLocked reports whether the request in the orders is a stopCheck.
func (m *machine) checkingStopLocked() bool {
	return len(m.requests) > 0 && m.requests[len(m.requests)-1].kind == stopCheck
}

// failureLocked returns the error for the request in the orders.
func (m *machine) failureLocked(reason string) error {
	if m.checkingStopLocked() {
		return fmt.Errorf("%w: server %s may have written after its last round: %s", api.ErrUnavailable, m.name, reason)
	}
	return m.noRoundError(reason)
}

func (m *machine) requestLocked(id string) int {
	return slices.IndexFunc(m.requests, func(q *request) bool { return q.id == id })
}

// servedByLocked returns the requests that a round serves if it begins now and names the request
// id.
func (m *machine) servedByLocked(id string) (served []*request) {
	named := m.requestLocked(id)
	for i, q := range m.requests {
		if q.kind != stopCheck && (q.kind != lastRound || i <= named) {
			served = append(served, q)
		}
	}
	return served
}

// answerLocked gives the outcome to those of the requests that still wait. Without an error, each
// gets a hold.
func (m *machine) answerLocked(requests []*request, err error) {
	for _, q := range requests {
		if i := m.requestLocked(q.id); i >= 0 {
			if m.requests = slices.Delete(m.requests, i, i+1); err == nil {
				m.holds++
			}
			q.done <- err
		}
	}
	m.notifyLocked()
}

func (m *machine) noRoundError(reason string) error {
	return api.Advise(fmt.Errorf("%w: machine %s delivered no new round: %s", api.ErrUnavailable, m.name, reason), "%s",
		api.Step("its earlier recovery points are not affected; to see its state", m.showCommand()))
}

// release ends one hold.
func (m *machine) release() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.holds = max(m.holds-1, 0)
	m.notifyLocked()
}

// await requests a round, and returns with a hold once it is sealed. It reports the progress of the
// rounds to package stall.
func (m *machine) await(ctx context.Context, q *request) error {
	if err := m.checkAccepting(); err != nil {
		return err
	}

	q.id, q.done = newID(), make(chan error, 1)
	m.mu.Lock()
	m.requests, m.quiesce = append(m.requests, q), m.quiesce || q.kind == lastRound
	m.notifyLocked()
	m.mu.Unlock()

	tick := time.NewTicker(watchInterval)
	defer tick.Stop()

	var seen api.ProtectorReport
	for {
		if q.kind == checkRound {
			m.followCheck(q)
		}

		err := m.checkAccepting()
		m.mu.Lock()
		if advanced(seen, m.report) {
			stall.Progress(ctx)
		}

		seen = m.report
		if err == nil && ctx.Err() != nil {
			err = apierr.Timeout(ctx, "machine "+m.name+" has not finished its round")
		} else if err == nil && m.offlineLocked() {
			err = m.failureLocked("its protector is unreachable")
		} else if err == nil && q.kind == catchUpRound && m.report.Waiting != "" {
			err = m.noRoundError(m.report.Waiting)
		}

		if err != nil {
			m.answerLocked([]*request{q}, err)
		}
		m.mu.Unlock()

		select {
		case err := <-q.done:
			return err
		case <-ctx.Done():
		case <-m.life.Done():
		case <-tick.C:
		}
	}
}

// HoldNewRound implements group.Protector.
func (m *machine) HoldNewRound(ctx context.Context) (release func(), err error) {
	if err := m.await(ctx, &request{kind: anyRound}); err != nil {
		return nil, err
	}
	return sync.OnceFunc(m.release), nil
}

// HoldSealed implements group.Protector.
func (m *machine) HoldSealed(ctx context.Context) (release func(), err error) {
	m.changing.Lock()
	open := m.path.RoundOpen()
	m.mu.Lock()
	if open = open || m.round != nil; !open {
		m.holds++
	}
	m.mu.Unlock()
	m.changing.Unlock()

	if open {
		return m.HoldNewRound(ctx)
	}
	return sync.OnceFunc(m.release), nil
}

// CatchUp implements group.Protector.
func (m *machine) CatchUp(ctx context.Context) error {
	err := m.await(ctx, &request{kind: catchUpRound})
	if err == nil {
		m.release()
	}
	return m.unlessRoundFailed(ctx, err)
}

// unlessRoundFailed returns the error of a request, or nil if the protector can still run the round
// of a stopped machine.
func (m *machine) unlessRoundFailed(ctx context.Context, err error) error {
	m.mu.Lock()
	offline := m.offlineLocked()
	m.mu.Unlock()
	if offline || ctx.Err() != nil || m.checkAccepting() != nil {
		return err
	}
	return nil
}

// Quiesce implements group.Protector.
func (m *machine) Quiesce(ctx context.Context) (resume func(), err error) {
	q := &request{kind: lastRound, check: m.path.Volumes()}
	m.mu.Lock()
	if m.prepared {
		q.check, m.prepared = nil, false
	}
	m.mu.Unlock()

	err = m.await(ctx, q)
	resume = sync.OnceFunc(func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		if m.quiesce = false; err == nil {
			m.holds = max(m.holds-1, 0)
		}
		m.notifyLocked()
	})

	return resume, err
}

// CheckStopped implements group.Protector.
func (m *machine) CheckStopped(ctx context.Context) error {
	if m.stored.Load().Kind != api.SourceServer {
		return nil
	}
	if err := m.await(ctx, &request{kind: stopCheck}); err != nil {
		return err
	}
	m.release()
	return nil
}

// removalWait is how long a stop waits for the protector to clean the source.
const removalWait = 15 * time.Second

// awaitRemoval waits until the protector has cleaned the source, unless it is unreachable or takes
// too long.
func (m *machine) awaitRemoval(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, removalWait)
	defer cancel()

	for {
		m.mu.Lock()
		changed, reporting := m.changed, !m.reported.IsZero() && time.Since(m.contact) < 3*reportWait
		m.mu.Unlock()

		if !reporting || m.stored.Load().Removed {
			return
		}

		select {
		case <-changed:
		case <-time.After(watchInterval):
		case <-m.life.Done():
			return
		case <-ctx.Done():
			return
		}
	}
}
