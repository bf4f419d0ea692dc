package protectservice

import (
	"context"
	"fmt"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/gate"
	"github.com/weirstor/weir/target/shell"
)

const (
	pauseMax    = 7 * 24 * time.Hour
	releaseWait = time.Minute // for the protector to confirm a pause
)

// pausedUntil returns the end of the present pause, or zero.
func (m *machine) pausedUntil() time.Time {
	if until := m.checks.Load().PausedUntil; m.sys.Now().Before(until) {
		return until
	}
	return time.Time{}
}

// pauseName returns the name of the present pause in orders and reports, or "".
func (m *machine) pauseName() string {
	if until := m.pausedUntil(); !until.IsZero() {
		return until.Format(time.RFC3339Nano)
	}
	return ""
}

func (m *machine) checkNotPaused() error {
	until := m.pausedUntil()
	if until.IsZero() {
		return nil
	}
	return api.Advise(fmt.Errorf("%w: protection of machine %s is paused until %s", api.ErrConflict, m.name, api.TimeText(until)), "%s",
		api.Step("to resume it now", "weir protect resume "+shell.Word(m.name)))
}

// pause suspends the rounds, or resumes them if the time is 0.
func (m *machine) pause(in api.ProtectionPause) error {
	if in.Seconds < 0 || in.Seconds > pauseMax.Seconds() {
		return api.At("seconds", fmt.Errorf("%w: a pause may last up to 7 days", api.ErrInvalid))
	}

	m.changing.Lock()
	defer m.changing.Unlock()

	if err := m.checkActive(); err != nil {
		return err
	}

	var until time.Time
	if in.Seconds > 0 {
		if m.sys.CutoverRunning() {
			return gate.Op{Kind: gate.Cutover}.Refusal(m.name)
		}
		until = m.sys.Now().Add(seconds(in.Seconds)).UTC()
		m.dropRound()
		m.sys.Event("info", "machine.paused", "protection of machine "+m.name+" is paused until "+api.TimeText(until))
	}

	err := m.changeChecksLocked(func(c *checkRecord) { c.PausedUntil = until })
	m.mu.Lock()
	defer m.mu.Unlock()

	m.notifyLocked()
	return err
}

// awaitRelease waits until the protector has confirmed the pause, or the pause has ended.
func (m *machine) awaitRelease(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, releaseWait)
	defer cancel()

	for {
		m.mu.Lock()
		report, offline, changed := m.report, m.offlineLocked(), m.changed
		m.mu.Unlock()

		if name := m.pauseName(); name == "" || name == report.Paused {
			return nil
		}

		if offline || ctx.Err() != nil || m.life.Err() != nil {
			err := fmt.Errorf("%w: the rounds of machine %s are paused, but its protector has not confirmed that it has released the machine", api.ErrUnavailable, m.name)
			if report.Error != "" {
				err = fmt.Errorf("%w: %s", err, report.Error)
			}
			return api.Advise(err, "check that the protector is running and up to date, and repeat the command")
		}

		select {
		case <-changed:
		case <-ctx.Done():
		case <-time.After(watchInterval):
		}
	}
}
