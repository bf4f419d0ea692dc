package monitor

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/monitor/alerts"
)

const (
	alertsFile      = "alerts.json" // in the admin directory; see docs/dev/formats/admin.md
	alertsFileBytes = 8 << 20
	asideSuffix     = ".damaged"
)

// restore loads the saved alert state. An unreadable file is renamed and reported, because it must
// not keep hosts from their volumes.
func (a *Alerter) restore() error {
	a.mu.Lock()
	defer a.mu.Unlock()

	a.mu.mismatch, a.mu.incidents.announced = make(map[string]string), make(map[string]alerts.Announced)
	dir := filepath.Join(a.proc.Config.Data, daemon.AdminDir)
	path := filepath.Join(dir, alertsFile)

	if err := a.proc.Files.MkdirAll(dir); err != nil {
		return fmt.Errorf("alerts: %w", err)
	}

	s, err := readAlertState(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err == nil {
		err = a.mu.engine.Restore(s)
	}

	if err != nil {
		a.proc.Event("error", "alert.forgotten", fmt.Sprintf("the saved alerts and silences cannot be read (%v); the file is kept as %s",
			err, path+asideSuffix))
		return a.proc.Files.Rename(path, path+asideSuffix)
	}

	for k, v := range s.Mismatch {
		a.mu.mismatch[k] = v
	}

	maps.Copy(a.mu.incidents.announced, s.Announced)
	a.mu.reported = s.Reported
	a.Sender.Outbox.Record(s.Sent...)
	a.Sender.Resume(s.Waiting)
	return nil
}

func readAlertState(path string) (alerts.State, error) {
	f, err := os.Open(path)
	if err != nil {
		return alerts.State{}, err
	}
	defer f.Close()
	return alerts.DecodeState(io.LimitReader(f, alertsFileBytes))
}

// save stores alerts, silences and queued messages. A failure is logged, and does not stop alerts
// from being sent.
func (a *Alerter) save() {
	if err := a.persist(); err != nil {
		a.proc.Log.Error("cannot save the alerts", "component", "alerts", "err", err)
	}
}

// persist writes the current state durably. It does not hold mu during the write, so that status
// requests are not blocked.
func (a *Alerter) persist() error {
	a.saving.Lock()
	defer a.saving.Unlock()
	a.mu.Lock()
	s := a.mu.engine.State()
	s.Mismatch = maps.Clone(a.mu.mismatch)
	if s.Waiting = a.Sender.Waiting(); !a.proc.HasGateway() {
		s.Sent = a.Sender.Outbox.Sent()
	}
	s.Announced, s.Reported = maps.Clone(a.mu.incidents.announced), a.mu.reported
	a.mu.Unlock()

	content, err := s.Encode()
	if err != nil {
		return err
	}
	return a.proc.Files.Replace(filepath.Join(a.proc.Config.Data, daemon.AdminDir, alertsFile), content)
}

// SilenceAlerts implements admin.Alerter.
func (a *Alerter) SilenceAlerts(_ context.Context, c api.SilenceCreate, by string) (api.Silence, error) {
	if err := a.proc.CheckStarted(); err != nil {
		return api.Silence{}, err
	}

	seconds := c.ForSeconds
	if !(seconds >= 0 && seconds <= 10*alerts.SilenceMax.Seconds()) { // also rejects NaN
		return api.Silence{}, fmt.Errorf("%w: for_seconds is %v", api.ErrInvalid, seconds)
	}

	now := time.Now()
	a.mu.Lock()
	x, err := a.mu.engine.Silence(alerts.Silence{
		Rule:    c.Rule,
		Subject: c.Subject,
		Reason:  c.Reason,
		By:      by,
		Made:    now,
		Until:   now.Add(time.Duration(seconds * float64(time.Second))),
	})
	a.mu.Unlock()

	if err != nil {
		return api.Silence{}, fmt.Errorf("%w: %w", api.ErrInvalid, err)
	}
	if err := a.persist(); err != nil {
		undoErr := a.endSilence(x.ID)
		return api.Silence{}, errors.Join(fmt.Errorf("cannot save the silence: %w", err), undoErr)
	}
	return describeSilence(x), nil
}

// EndSilence implements admin.Alerter.
func (a *Alerter) EndSilence(_ context.Context, id string) error {
	if err := a.proc.CheckStarted(); err != nil {
		return err
	}
	if err := a.endSilence(id); err != nil {
		return fmt.Errorf("%w: %w", api.ErrNotFound, err)
	}
	return a.persist()
}

func (a *Alerter) endSilence(id string) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.mu.engine.EndSilence(id)
}

func describeSilence(s alerts.Silence) api.Silence {
	return api.Silence{
		ID:      s.ID,
		Rule:    s.Rule,
		Subject: s.Subject,
		Reason:  s.Reason,
		By:      s.By,
		Made:    s.Made,
		Until:   s.Until,
	}
}
