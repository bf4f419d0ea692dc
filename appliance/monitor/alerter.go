package monitor

import (
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/noshell"
	"github.com/weirstor/weir/appliance/certs"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/monitor/alerts"
	"github.com/weirstor/weir/appliance/monitor/nodehealth"
	"github.com/weirstor/weir/replicate/codec"
)

const (
	alertsEvery = 5 * time.Second
	filesEvery  = 10 * time.Minute // between two checks of the certificates
)

// Alerter evaluates the alert rules in its own goroutine, and notifies the receivers. It owns the
// alerts and silences.
type Alerter struct {
	proc     *daemon.Process
	groups   Groups
	overview *Overview
	hosts    Hosts

	rules  []alerts.Rule
	Sender *alerts.Sender

	OverdueScrubs func() map[string]string // see alerts.Facts; set before Start

	histories map[counters]*alerts.History // used only by the goroutine, like the next two fields
	ends      map[string]time.Time         // expiry times of certificates, by file
	looked    time.Time                    // when the certificates were last checked

	changingReceivers sync.Mutex // guards their file

	saving sync.Mutex // locked before mu
	mu     struct {
		sync.Mutex
		engine    *alerts.Engine
		groupOf   func(rule, subject string) string // as of the latest evaluation
		facts     *alerts.Facts                     // likewise; never modified
		mismatch  map[string]string
		incidents incidentLog
		reported  time.Time // see alerts.State
	}
}

// Start begins to watch.
func (a *Alerter) Start() error {
	rules, err := alerts.Rules(a.proc.Config.Alerts, time.Duration(a.proc.Config.RPO))
	if err != nil {
		return fmt.Errorf("%w: %w", api.ErrInvalid, err)
	}

	a.rules = rules
	a.Sender = alerts.NewSender(alerts.Receivers(a.proc.Config.Alerts), a.save, a.proc.Log.With("component", "alerts"))
	a.loadReceivers()
	a.mu.engine, a.mu.groupOf = alerts.NewEngine(rules), alerts.GroupsOf(&api.Status{})

	if err := a.restore(); err != nil {
		a.Sender.Close()
		return err
	}

	a.proc.Closers.Add("sending of alerts", func() error {
		a.Sender.Close()
		return nil
	})

	a.overview.measureSpace(context.Background())
	a.proc.Closers.Every("alerts", alertsEvery, func(ctx context.Context) {
		if a.proc.Phase() == api.HealthOK {
			a.overview.measureSpace(ctx)
			a.Evaluate(time.Now())
		}
	})

	if a.proc.Role == api.RoleGateway || a.proc.Role == api.RoleProvider {
		a.proc.Closers.Every("report of the host", alertsEvery, (&hostPublisher{Alerter: a}).publish)
	}
	return nil
}

// Evaluate evaluates all rules once, and sends and publishes the changes.
func (a *Alerter) Evaluate(now time.Time) {
	st, site := a.overview.judgedStatus()
	f := a.facts(now, st)
	seen, groupOf := alerts.Evaluate(f), alerts.GroupsOf(&f.Status)
	for i := range seen {
		useHomeNames(a.proc.EventLog.HomeNames(), &seen[i].Text, &seen[i].Action)
	}
	if a.proc.OnAppliance() {
		for i, o := range seen {
			seen[i].Action = noshell.Advice(o.Rule, o.Action)
		}
	}

	a.mu.Lock()
	a.hearHosts(f)
	a.mu.groupOf, a.mu.facts = groupOf, f
	a.mu.engine.SetOwnRules(a.lagRules(f.Status.Groups))
	changes := a.mu.engine.Step(now, seen)
	told := a.mu.engine.Notifications(now, changes)
	announced := maps.Clone(a.mu.incidents.announced)

	var messages []alerts.Message
	for _, c := range told {
		messages = append(messages, alerts.MessageOf(a.proc.DisplayName(), now, c))
	}
	messages = append(messages, a.mu.incidents.mails(now, &f.Status, site, a.mu.engine, told)...)
	changed := len(changes)+len(told)+len(messages) > 0 || !maps.Equal(announced, a.mu.incidents.announced)

	for _, m := range messages { // under mu, so that saved state has each message as either unsent or queued
		a.Sender.Send(m)
	}
	a.mu.Unlock()

	if changed {
		a.save()
	}

	a.mailReport(now)

	for _, c := range changes {
		level, kind, text := "info", "alert.resolved", c.Alert.Rule.Name+" resolved; it was: "+c.Alert.Text
		if c.Status == alerts.StatusFiring {
			level, kind, text = c.Alert.Rule.Level, "alert.firing", c.Alert.Rule.Name+": "+c.Alert.Text
		}
		a.proc.Publish(api.Event{
			Level: level,
			Kind:  kind,
			Text:  text,
			Group: groupOf(c.Alert.Rule.Name, c.Alert.Subject),
		})
	}
}

// hearHosts passes the reports of the other daemons to the engine, the sender and f. The last ones
// remain in force while the cluster does not answer. The caller holds mu.
func (a *Alerter) hearHosts(f *alerts.Facts) {
	if seen, _, _ := a.overview.cluster.Latest(); seen != nil && !a.proc.HasGateway() {
		f.Relayed = relayedAlerts(otherHosts(seen, a.proc.CertName))
		if a.proc.OnAppliance() {
			for i, r := range f.Relayed {
				f.Relayed[i].Action = noshell.Advice(r.Rule, r.Action)
			}
		}
		a.mu.engine.SetRelayed(f.Relayed)
		a.Sender.Outbox.SetPeers(mailPeers(seen, a.proc.CertName))
	} else if a.mu.facts != nil {
		f.Relayed = a.mu.facts.Relayed
	}
}

// LagRule returns the lag rule of a group, which depends on the group's recovery point objective.
func (a *Alerter) LagRule(group string) (alerts.Rule, bool) {
	entry := a.groups.Named(group)
	if entry == nil {
		return alerts.Rule{}, false
	}
	return a.lagRule(entry.Home.Objective())
}

func (a *Alerter) lagRule(objective time.Duration) (alerts.Rule, bool) {
	rules, _ := alerts.Rules(a.proc.Config.Alerts, objective) // Start has validated them
	i := slices.IndexFunc(rules, func(r alerts.Rule) bool { return r.Name == api.RuleLag })
	if i < 0 {
		return alerts.Rule{}, false
	}
	return rules[i], true
}

// lagRules returns the lag rules that differ from the configured one, by subject.
func (a *Alerter) lagRules(groups []api.Group) map[string]alerts.Rule {
	out := make(map[string]alerts.Rule)
	for _, g := range groups {
		if g.Awaited() {
			out[g.FullName()], _ = a.lagRule(time.Duration(g.Recovery.LagLimitSeconds * float64(time.Second)))
		}
	}

	for _, entry := range a.groups.All() {
		if entry.Home.Objective() != time.Duration(a.proc.Config.RPO) {
			out[entry.Name], _ = a.LagRule(entry.Name)
		}
	}

	return out
}

func (a *Alerter) facts(now time.Time, st api.Status) *alerts.Facts {
	f := &alerts.Facts{
		Now:       now,
		Status:    st,
		Lag:       make(map[string]api.Lag),
		Mismatch:  make(map[string]string),
		Scrambled: make(map[string]alerts.Rise),
	}

	if seen, _, _ := a.overview.cluster.Latest(); seen != nil && a.overview.cluster.LocalNode != nil {
		f.StoreAction = nodehealth.SpaceAction(seen, a.overview.cluster.LocalNode.Name())
	}

	if a.proc.HasGateway() {
		for _, g := range a.groups.Serving() {
			f.Lag[g.Name] = g.ExplainLag()
		}
		a.sample(f)
		f.Twins = a.hosts.DuplicateInitiators(now)
	}

	f.Unconfirmed = a.hosts.UnconfirmedAccess()
	if a.OverdueScrubs != nil {
		f.Scrubs = a.OverdueScrubs()
	}

	f.Certificates = a.certificates(now)
	a.mu.Lock()
	defer a.mu.Unlock()

	for k, v := range a.mu.mismatch {
		f.Mismatch[k] = v
	}

	return f
}

// counters identifies the counters of a volume. They restart at zero when its group is reopened or
// it moves to another group.
type counters struct {
	volume, group string
	opened        time.Time
}

// sample adds the current counters of each volume to its history.
func (a *Alerter) sample(f *alerts.Facts) {
	groups := make(map[string]*api.Group)
	for i, g := range f.Status.Groups {
		groups[g.Name] = &f.Status.Groups[i]
	}

	before := a.histories
	a.histories = make(map[counters]*alerts.History, len(before))

	for _, v := range f.Status.Volumes {
		key := counters{v.ID, v.Group, groups[v.Group].Opened}
		h := before[key]
		if h == nil {
			h = &alerts.History{}
		}

		a.histories[key] = h
		f.Scrambled[v.Name] = h.Add(alerts.Sample{
			At:        f.Now,
			Point:     groups[v.Group].Committed.End,
			Scrambled: v.Scrambled,
			Changed:   changedData(v.Chunks),
		})
	}
}

// changedData returns the bytes that got new data. Unchanged and discarded blocks are left out,
// because they would hide an encryption.
func changedData(chunks []api.ChunkCount) (bytes uint64) {
	for _, c := range chunks {
		if c.Encoding != codec.EncodedNotice.String() && c.Encoding != codec.EncodedZero.String() {
			bytes += c.Bytes
		}
	}
	return bytes
}

// certificates returns the expiry times of this process's certificates.
func (a *Alerter) certificates(now time.Time) map[string]time.Time {
	if now.Sub(a.looked) < filesEvery && a.ends != nil {
		return a.ends
	}

	a.looked, a.ends = now, make(map[string]time.Time)
	dir := a.proc.Config.Certs
	if dir == "" {
		dir = filepath.Join(a.proc.Config.Data, "certs")
	}

	places := []string{dir, filepath.Join(dir, daemon.LocalGateway), filepath.Join(a.proc.Config.Data, "web"), filepath.Join(a.proc.Config.Data, "nbd-tls")}
	if a.proc.Config.NBDTLSCert != "" {
		places = append(places, a.proc.Config.NBDTLSCert)
	}

	for _, p := range places {
		list, _ := certs.Show(p) // not every role has all of them
		for _, i := range list {
			a.ends[i.File] = i.NotAfter
		}
	}

	return a.ends
}

// SetMismatch records that the data of a subject is damaged or differs between gateway and
// provider. An empty text clears that.
func (a *Alerter) SetMismatch(what, text string) {
	if a.noteDifference(what, text) {
		a.save()
	}
}

func (a *Alerter) noteDifference(what, text string) (changed bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.mu.mismatch[what] == text {
		return false
	}
	if text == "" {
		delete(a.mu.mismatch, what)
	} else {
		a.mu.mismatch[what] = text
	}
	return true
}

// Verified raises or clears the mismatch alert of a volume according to a verification result.
func (a *Alerter) Verified(v api.VerifyVolume) {
	if v.Equal {
		a.SetMismatch("volume "+v.Volume, "")
		return
	}
	a.SetMismatch("volume "+v.Volume, fmt.Sprintf("volume %s differs between the gateway and the provider in %d ranges %s", v.Volume, len(v.Differ), v.Error))
}

// Alerts implements admin.Alerter.
func (a *Alerter) Alerts() api.Alerts {
	out := a.list()
	if a.proc.CheckStarted() == nil {
		out.Health = a.overview.Health()
	}
	return out
}

// list is Alerts without the health.
func (a *Alerter) list() (out api.Alerts) {
	if a.proc.CheckStarted() != nil {
		return out
	}

	now := time.Now()
	a.mu.Lock()
	defer a.mu.Unlock()

	for _, x := range a.mu.engine.Alerts() {
		state := alerts.StatusResolved
		if x.Firing() {
			state = alerts.StatusFiring
		}

		out.Items = append(out.Items, api.Alert{
			Rule:          x.Rule.Name,
			Level:         x.Rule.Level,
			Subject:       x.Subject,
			State:         state,
			Since:         x.Since,
			Fired:         x.Fired,
			Ended:         x.Ended,
			Value:         x.Value,
			Limit:         x.Rule.Limit,
			Unit:          x.Rule.Unit,
			Text:          x.CurrentText(),
			Action:        x.Action,
			Failback:      x.Failback,
			Runbook:       x.Rule.Runbook,
			Group:         a.mu.groupOf(x.Rule.Name, x.Subject),
			SilencedUntil: a.mu.engine.SilencedUntil(now, &x),
		})
	}

	for _, x := range a.mu.engine.Silences(now) {
		out.Silences = append(out.Silences, describeSilence(x))
	}

	for _, r := range a.rules {
		if own, ok := a.LagRule(api.DefaultGroup); ok && r.Name == own.Name {
			r = own
		}

		out.Rules = append(out.Rules, api.AlertRule{
			Name:       r.Name,
			Level:      r.Level,
			Limit:      r.Limit,
			Unit:       r.Unit,
			ForSeconds: r.For.Seconds(),
			About:      r.About,
			Runbook:    r.Runbook,
		})
	}

	out.Receivers = describeOutcomes(a.Sender.Outcomes())
	return out
}

// firing lists the alerts that are firing now.
func (a *Alerter) firing() (out []api.Alert) {
	for _, x := range a.list().Items {
		if x.State == alerts.StatusFiring {
			out = append(out, x)
		}
	}
	return out
}

// markClearing marks the alerts of st that the rest of st contradicts.
func (a *Alerter) markClearing(st *api.Status) {
	a.mu.Lock()
	latest := a.mu.facts
	a.mu.Unlock()
	if latest != nil && len(st.Alerts) > 0 {
		alerts.MarkClearing(st, *latest)
	}
}

// TestAlerts implements admin.Alerter.
func (a *Alerter) TestAlerts(ctx context.Context) (api.AlertTest, error) {
	if err := a.proc.CheckStarted(); err != nil {
		return api.AlertTest{}, err
	}
	return api.AlertTest{Receivers: describeOutcomes(a.Sender.Test(ctx, alerts.TestMessage(a.proc.DisplayName(), time.Now())))}, nil
}

func describeOutcomes(of []alerts.Outcome) (out []api.AlertReceiver) {
	for _, o := range of {
		r := api.AlertReceiver{ID: o.ID, Name: o.Receiver, To: o.To}
		if o.Err != nil {
			r.Error = o.Err.Error()
		}
		out = append(out, r)
	}
	return out
}
