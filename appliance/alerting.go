package appliance

import (
	"context"
	"fmt"
	"path/filepath"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/alerts"
	"github.com/weirstor/weir/appliance/certs"
)

const (
	alertsEvery = 5 * time.Second
	filesEvery  = 10 * time.Minute // between two looks at certificates
)

// alerting watches the system in a goroutine of its own.
type alerting struct {
	system *System
	rules  []alerts.Rule
	sender *alerts.Sender

	histories map[string]*alerts.History // by volume; of the goroutine, as are the next two
	ends      map[string]time.Time       // of certificates
	looked    time.Time                  // at them

	saving sync.Mutex // before mu
	mu     struct {
		sync.Mutex
		engine   *alerts.Engine
		mismatch map[string]string
	}
}

// startAlerts begins to watch.
func (s *System) startAlerts() error {
	rules, err := alerts.Rules(s.cfg.Alerts, s.objective())
	if err != nil {
		return fmt.Errorf("%w: %w", api.ErrInvalid, err)
	}
	a := &alerting{system: s, rules: rules, histories: make(map[string]*alerts.History)}
	a.sender = alerts.NewSender(alerts.Receivers(s.cfg.Alerts), a.save, s.log.With("room", "alerts"))
	a.mu.engine = alerts.NewEngine(rules)
	if err := a.restore(); err != nil {
		a.sender.Close()
		return err
	}
	ctx, cancel := context.WithCancel(context.Background())
	joined := make(chan struct{})
	go func() {
		defer close(joined)
		a.watch(ctx)
	}()
	s.alerts = a
	s.closing.add("alerts", func() error {
		cancel()
		<-joined
		a.sender.Close()
		return nil
	})
	return nil
}

// holdTo holds the lag against another recovery point objective from now on.
func (a *alerting) holdTo(objective time.Duration) error {
	rules, err := alerts.Rules(a.system.cfg.Alerts, objective)
	if err != nil {
		return err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.rules = rules
	a.mu.engine.SetRules(rules)
	return nil
}

func (a *alerting) watch(ctx context.Context) {
	tick := time.NewTicker(alertsEvery)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		if a.system.phase() == api.HealthOK {
			a.look(ctx, time.Now())
		}
	}
}

// look observes everything once, and tells what changed.
func (a *alerting) look(ctx context.Context, now time.Time) {
	seen := alerts.Look(a.facts(ctx, now))
	a.mu.Lock()
	changes := a.mu.engine.Step(now, seen)
	told := a.mu.engine.Tell(now, changes)
	for _, c := range told { // with mu held, so that what is saved has each either to be told or waiting
		a.sender.Send(alerts.MessageOf(a.system.shownName(), now, c))
	}
	a.mu.Unlock()
	if len(changes)+len(told) > 0 {
		a.save()
	}
	for _, c := range changes {
		level, kind := "info", "alert.resolved"
		if c.Status == alerts.StatusFiring {
			level, kind = c.Alert.Rule.Level, "alert.firing"
		}
		a.system.event(level, kind, c.Alert.Rule.Name+": "+c.Alert.Text)
	}
}

func (a *alerting) facts(ctx context.Context, now time.Time) *alerts.Facts {
	s := a.system
	f := &alerts.Facts{Now: now, Status: s.Status(), Lag: make(map[string]api.Lag), Space: make(map[string]alerts.Space),
		Mismatch: make(map[string]string), Scrambled: make(map[string]alerts.Rise)}
	if s.gateway != nil {
		for _, g := range f.Status.Groups {
			if l, err := s.ExplainLag(ctx, g.Name); err == nil {
				f.Lag[g.Name] = l
			}
		}
		a.sample(f)
		f.Twins = s.gateway.twins.now(s.gateway, now)
	}
	if space, err := spaceOf(s.cfg.Data); err == nil {
		f.Space[s.cfg.Data] = space
	}
	f.Certificates = a.certificates(now)
	a.mu.Lock()
	defer a.mu.Unlock()
	for k, v := range a.mu.mismatch {
		f.Mismatch[k] = v
	}
	return f
}

// sample notes what each volume has come to.
func (a *alerting) sample(f *alerts.Facts) {
	points := make(map[string]uint64)
	for _, g := range f.Status.Groups {
		points[g.Name] = g.Committed.End
	}
	for _, v := range f.Status.Volumes {
		h := a.histories[v.ID]
		if h == nil {
			h = &alerts.History{}
			a.histories[v.ID] = h
		}
		x := alerts.Sample{At: f.Now, Point: points[v.Group], Scrambled: v.Scrambled}
		for _, c := range v.Chunks {
			x.Changed += c.Bytes
		}
		f.Scrambled[v.Name] = h.Add(x)
	}
}

// certificates tells when those of this process end.
func (a *alerting) certificates(now time.Time) map[string]time.Time {
	if now.Sub(a.looked) < filesEvery && a.ends != nil {
		return a.ends
	}
	a.looked, a.ends = now, make(map[string]time.Time)
	s := a.system
	dir := s.cfg.Certs
	if dir == "" {
		dir = filepath.Join(s.cfg.Data, "certs")
	}
	places := []string{dir, filepath.Join(dir, localGateway), filepath.Join(s.cfg.Data, "web"), filepath.Join(s.cfg.Data, "nbd-tls")}
	if s.cfg.NBDTLSCert != "" {
		places = append(places, s.cfg.NBDTLSCert)
	}
	for _, p := range places {
		list, _ := certs.Show(p) // not every role has all of them
		for _, i := range list {
			a.ends[i.File] = i.NotAfter
		}
	}
	return a.ends
}

func spaceOf(dir string) (alerts.Space, error) {
	var st unix.Statfs_t
	if err := unix.Statfs(dir, &st); err != nil {
		return alerts.Space{}, err
	}
	unit := uint64(st.Bsize)
	return alerts.Space{Used: (st.Blocks - st.Bavail) * unit, Size: st.Blocks * unit}, nil
}

// differs notes that both sides differ in content, or with "" that they do not any more.
func (a *alerting) differs(what, text string) {
	if a == nil {
		return
	}
	if a.noteDifference(what, text) {
		a.save()
	}
}

func (a *alerting) noteDifference(what, text string) (changed bool) {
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

// verified takes what a verification found of a volume.
func (a *alerting) verified(v api.VerifyVolume) {
	if v.Equal {
		a.differs("volume "+v.Volume, "")
		return
	}
	a.differs("volume "+v.Volume, fmt.Sprintf("volume %s differs between gateway and provider in %d ranges %s", v.Volume, len(v.Differ), v.Error))
}

// Alerts implements admin.Alerter.
func (s *System) Alerts() api.Alerts {
	var out api.Alerts
	if s.phase() == api.HealthStarting || s.alerts == nil {
		return out
	}
	out.Health = s.Health()
	a := s.alerts
	now := time.Now()
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, x := range a.mu.engine.Alerts() {
		state := alerts.StatusResolved
		if x.Firing() {
			state = alerts.StatusFiring
		}
		out.Items = append(out.Items, api.Alert{Rule: x.Rule.Name, Level: x.Rule.Level, Subject: x.Subject, State: state, Since: x.Since,
			Fired: x.Fired, Ended: x.Ended, Value: x.Value, Limit: x.Rule.Limit, Unit: x.Rule.Unit, Text: x.Text, Action: x.Action,
			SilencedUntil: a.mu.engine.SilencedUntil(now, &x)})
	}
	for _, x := range a.mu.engine.Silences(now) {
		out.Silences = append(out.Silences, describeSilence(x))
	}
	for _, r := range a.rules { // holdTo replaces them with mu held, as it is here
		out.Rules = append(out.Rules, api.AlertRule{Name: r.Name, Level: r.Level, Limit: r.Limit, Unit: r.Unit, ForSeconds: r.For.Seconds(), About: r.About})
	}
	out.Receivers = describeOutcomes(a.sender.Outcomes())
	return out
}

// firing lists what is wrong now, without what was.
func (s *System) firing() (out []api.Alert) {
	for _, a := range s.Alerts().Items {
		if a.State == alerts.StatusFiring {
			out = append(out, a)
		}
	}
	return out
}

// TestAlerts implements admin.Alerter.
func (s *System) TestAlerts(ctx context.Context) (api.AlertTest, error) {
	a, err := s.watching()
	if err != nil {
		return api.AlertTest{}, err
	}
	return api.AlertTest{Receivers: describeOutcomes(a.sender.Test(ctx, alerts.TestMessage(s.shownName(), time.Now())))}, nil
}

func describeOutcomes(of []alerts.Outcome) (out []api.AlertReceiver) {
	for _, o := range of {
		r := api.AlertReceiver{Name: o.Receiver}
		if o.Err != nil {
			r.Error = o.Err.Error()
		}
		out = append(out, r)
	}
	return out
}
