package monitor

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/monitor/alerts"
	"github.com/weirstor/weir/intercept/durable"
)

const (
	receiversFile      = "receivers.json" // in the admin directory; see docs/dev/formats/admin.md
	receiversFileBytes = 32 << 20
	receiversVersion   = 1
	receiversMax       = 16
)

// storedReceivers is the content of receiversFile.
type storedReceivers struct {
	Version   int              `json:"version"`
	Receivers []storedReceiver `json:"receivers"`
}

// storedReceiver is a receiver that was added through the API. It includes the receiver's secret.
type storedReceiver struct {
	ID string `json:"id"`
	api.ReceiverCreate
}

func (a *Alerter) receiversPath() string {
	return filepath.Join(a.proc.Config.Data, daemon.AdminDir, receiversFile)
}

func (a *Alerter) readReceivers() ([]storedReceiver, error) {
	var f storedReceivers
	switch err := durable.ReadJSON(a.receiversPath(), receiversFileBytes, &f); {
	case errors.Is(err, os.ErrNotExist):
		return nil, nil
	case err != nil:
		return nil, err
	case f.Version != receiversVersion:
		return nil, fmt.Errorf("%s has version %d, and this build reads version %d", a.receiversPath(), f.Version, receiversVersion)
	}
	return f.Receivers, nil
}

func (a *Alerter) writeReceivers(list []storedReceiver) error {
	return a.proc.Files.ReplaceJSON(a.receiversPath(), storedReceivers{receiversVersion, list})
}

// loadReceivers adds the stored receivers to the sender. A failure is only reported, because it
// must not keep hosts from their volumes.
func (a *Alerter) loadReceivers() {
	list, err := a.readReceivers()
	for _, r := range list {
		to, invalid := alerts.NewReceiver(r.ReceiverCreate)
		if err = errors.Join(err, invalid); invalid == nil {
			a.Sender.Add(r.ID, to)
		}
	}
	if err != nil {
		a.proc.Event("error", "alert.receivers", fmt.Sprintf("some receivers get no alerts: %v; remove the file %s, restart, and add them again", err, a.receiversPath()))
	}
}

// AddAlertReceiver implements admin.Alerter.
func (a *Alerter) AddAlertReceiver(ctx context.Context, in api.ReceiverCreate) (api.AlertReceiver, error) {
	if err := a.proc.CheckStarted(); err != nil {
		return api.AlertReceiver{}, err
	}

	to, err := alerts.NewReceiver(in)
	if err != nil {
		return api.AlertReceiver{}, err
	}

	a.changingReceivers.Lock()
	defer a.changingReceivers.Unlock()

	list, err := a.readReceivers()
	switch {
	case err != nil:
		return api.AlertReceiver{}, err
	case len(list) >= receiversMax:
		return api.AlertReceiver{}, fmt.Errorf("%w: there are %d receivers, which is the limit; remove one first", api.ErrConflict, len(list))
	}

	if in.WebhookURL != "" { // a form sends the fields of a mail server too
		in.Report = ""
	}
	if i := slices.IndexFunc(list, func(r storedReceiver) bool { return sameDestination(r.ReceiverCreate, in) }); i >= 0 {
		return api.AlertReceiver{}, api.Advise(fmt.Errorf("%w: receiver %s already sends to that destination", api.ErrConflict, list[i].ID),
			"to change its settings, remove it first")
	}

	if err := alerts.SendOnce(ctx, to, alerts.TestMessage(a.proc.DisplayName(), time.Now())); err != nil {
		return api.AlertReceiver{}, fmt.Errorf("%w: the test message was not delivered, so the receiver was not added: %v", api.ErrConflict, err)
	}

	r := storedReceiver{strings.ToLower(rand.Text()[:8]), in}
	if err := a.writeReceivers(append(list, r)); err != nil {
		return api.AlertReceiver{}, fmt.Errorf("the test message was delivered, but the receiver cannot be saved: %w", err)
	}

	a.Sender.Add(r.ID, to)
	a.proc.Event("info", "alert.receivers", "alerts are now also sent to "+to.Name())
	return api.AlertReceiver{ID: r.ID, Name: to.Name(), To: alerts.Recipients(to)}, nil
}

// sameDestination reports whether two receivers would deliver each alert twice. Other secrets make
// a difference, so that a new one can be added before the old one is removed.
func sameDestination(a, b api.ReceiverCreate) bool {
	if a.WebhookURL != "" {
		return a.WebhookURL == b.WebhookURL && a.Token == b.Token
	}
	sameLogin := a.MailServer == b.MailServer && a.User == b.User && a.Password == b.Password
	return sameLogin && a.Report == b.Report && slices.Equal(a.To, b.To)
}

// RemoveAlertReceiver implements admin.Alerter.
func (a *Alerter) RemoveAlertReceiver(_ context.Context, id string) error {
	if err := a.proc.CheckStarted(); err != nil {
		return err
	}

	a.changingReceivers.Lock()
	defer a.changingReceivers.Unlock()

	list, err := a.readReceivers()
	if err != nil {
		return err
	}

	i := slices.IndexFunc(list, func(r storedReceiver) bool { return r.ID == id })
	if i < 0 {
		return api.WithAdvice(fmt.Errorf("%w: receiver %q", api.ErrNotFound, id),
			api.Step("a receiver without an ID is in the configuration file; to see the IDs, run", "weir alert list"))
	}

	if err := a.writeReceivers(slices.Delete(list, i, i+1)); err != nil {
		return err
	}

	a.Sender.Remove(id)
	a.proc.Event("warning", "alert.receivers", "receiver "+id+" was removed, and gets no more alerts")
	return nil
}
