package monitor

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/appliance/monitor/alerts"
	"github.com/weirstor/weir/appliance/monitor/judge"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/rights"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/rpc"
)

// watchedSite feeds a cluster's status through the judge, the alert rules and the incident log, in
// simulated time.
type watchedSite struct {
	t       *testing.T
	now     time.Time
	cluster rpc.StatusReply
	plan    api.PlanSummary
	other   api.Status // the failbacks and the space

	ticks, restartAt int
	engine           *alerts.Engine
	log              incidentLog
	situation        *api.Situation
	mails            []alerts.Message
	webhooks         int
}

// newWatchedSite returns the hosts kvm1 and kvm2 with two VMs each.
func newWatchedSite(t *testing.T) *watchedSite {
	s := &watchedSite{
		t:      t,
		now:    time.Unix(1_800_000_000, 0),
		engine: alerts.NewEngine(nil),
		plan:   api.PlanSummary{Name: "site", Node: "p1", LastDrill: &api.RunSummary{}},
	}

	for i, name := range []string{"db", "erp", "files", "web"} {
		id, host := bytes.Repeat([]byte{byte(i + 1)}, 16), fmt.Sprint("kvm", 1+i/2)
		s.cluster.Groups = append(s.cluster.Groups, &rpc.GroupStatus{
			Group:       id,
			Name:        name,
			GatewayName: host,
			HeadTime:    1,
			Term:        2,
			Volumes:     []*rpc.VolumeState{{Name: name + "-vda", Volume: id}},
			Contact: &rpc.Contact{
				State:  api.GatewayHeard,
				AgeMs:  proto.Int64(0),
				LagMs:  proto.Int64(1000),
				Policy: &rpc.GroupPolicy{LagLimitMs: 90_000},
			},
			Machine: &rpc.MachineRecord{
				Name:      name,
				Kind:      api.SourceVM,
				Protector: host,
				Home:      &rpc.MachineHome{Gateway: host},
			},
		})

		s.plan.Groups = append(s.plan.Groups, api.PlanGroup{ID: describe.UUID(id), Host: host})
	}

	s.restart()
	return s
}

func (s *watchedSite) restart() {
	state, saved := s.engine.State(), alerts.State{}
	state.Announced = s.log.announced
	data, _ := json.Marshal(state)
	rules, _ := alerts.Rules(config.Alerts{}, 0)
	s.engine, s.log = alerts.NewEngine(rules), incidentLog{announced: map[string]alerts.Announced{}}
	if json.Unmarshal(data, &saved) != nil || s.engine.Restore(saved) != nil {
		s.t.Fatalf("cannot restore %s", data)
	}
	maps.Copy(s.log.announced, saved.Announced)
}

// on changes the groups of the hosts whose names have the prefix.
func (s *watchedSite) on(prefix string, change func(*rpc.GroupStatus)) {
	for _, g := range s.cluster.Groups {
		if strings.HasPrefix(g.GatewayName, prefix) {
			change(g)
		}
	}
}

func lose(g *rpc.GroupStatus) { g.Contact.State, *g.Contact.AgeMs = api.GatewaySilent, 20_000 }

func failOver(g *rpc.GroupStatus) {
	holder := chain.FailedOver(ident.GroupID{UUID: ident.UUID(g.Group)})
	g.Gateway, g.Contact.State = holder[:], api.GatewayMoved
	g.Machine.Protector, g.Machine.Live = "", &rpc.MachinePlace{Node: "p1", Term: 2, Domain: g.Name}
}

func bootOldCopy(g *rpc.GroupStatus) {
	*g.Contact.AgeMs, g.Machine.Sightings = 0, []*rpc.Sighting{{Gateway: g.GatewayName, State: rpc.SightingPaused}}
}

func comeHome(g *rpc.GroupStatus) {
	g.Gateway, g.Contact.State, *g.Contact.AgeMs = nil, api.GatewayHeard, 0
	g.Machine.Protector, g.Machine.Live, g.Machine.Sightings = g.GatewayName, nil, nil
}

func (s *watchedSite) relay(host string, list ...*rpc.HostAlert) {
	s.cluster.Hosts = []*rpc.HostRecord{{Role: rights.Gateway, Name: host, Report: &rpc.HostReport{Alerts: list}}}
}

func (s *watchedSite) tick() {
	const step = 20 * time.Second
	s.now, s.ticks = s.now.Add(step), s.ticks+1

	s.on("", func(g *rpc.GroupStatus) {
		if *g.Contact.AgeMs > 0 {
			*g.Contact.AgeMs += step.Milliseconds()
		}
	})

	seen := proto.CloneOf(&s.cluster)
	if s.ticks == s.restartAt { // a node that has just started has heard no gateway
		s.restart()
		for _, g := range seen.Groups {
			if g.Contact.AgeMs, g.Contact.LagMs = nil, nil; g.Contact.State != api.GatewayMoved {
				g.Contact.State = api.GatewayUnknown
			}
		}
	}

	st, list := s.other, api.MachineList{}
	st.Role, st.Node, st.Addresses.Page = api.RoleProvider, "p1", "https://p1:7700/"
	if s.plan.Name != "" {
		st.Plans = []api.PlanSummary{s.plan}
	}

	for _, f := range judge.AllFromCluster(seen, nil, s.now) {
		f.Plans = st.Plans
		v := judge.Machine(f)
		st.Groups = append(st.Groups, judge.Group(f))
		if v.Kind != "" || describe.Served(f.Cluster) {
			list.Items = append(list.Items, v.MachineStatus)
		}
		if len(st.Plans) > 0 && (v.Away || v.Unready != "") {
			r := &st.Plans[0].Readiness
			r.Problems = append(slices.Clip(r.Problems), v.Name+" is not ready")
		}
	}

	st.Health = recoveryHealth(&st)
	site := judge.Site(&st, list, nil)
	s.engine.SetRelayed(relayedAlerts(seen.Hosts))
	told := s.engine.Notifications(s.now, s.engine.Step(s.now, alerts.Evaluate(&alerts.Facts{Now: s.now, Status: st})))
	s.situation, s.webhooks, s.mails = site.Situation, s.webhooks+len(told), append(s.mails, s.log.mails(s.now, &st, site, s.engine, told)...)
}

// expect lets seven minutes pass, which is longer than the delays of the rules, and checks that one
// mail has each text. The stage "" stands for no situation.
func (s *watchedSite) expect(stage api.SiteStage, texts ...string) {
	s.t.Helper()
	s.mails = nil
	for range 21 {
		s.tick()
	}

	ok := len(s.mails) == len(texts) && (cmp.Or(s.situation, new(api.Situation)).Stage == stage || s.ticks == s.restartAt)
	for i := 0; ok && i < len(texts); i++ {
		ok = strings.Contains(s.mails[i].Topic+" "+s.mails[i].State+" "+s.mails[i].Text, texts[i])
	}

	if !ok {
		s.t.Fatalf("with a restart at tick %d, want %s and the mails %q\nsituation: %+v\nmails: %+v", s.restartAt, stage, texts, s.situation, s.mails)
	}
}

// The node restarts at another moment in each pass.
//
//weir:extra
func TestEachStageIsMailedOnce(t *testing.T) {
	for restartAt, ticks := 0, 1; restartAt < ticks; restartAt++ {
		if restartAt%21 > 5 { // the first ticks of a stage are the critical ones
			continue
		}

		s := newWatchedSite(t)
		s.restartAt = restartAt
		s.on("kvm1", lose)
		s.expect(api.SiteHostLost, "weir failover --plan site --host kvm1\n")
		s.on("kvm2", lose)
		s.expect(api.SiteHostLost, "https://p1:7700/failover?plan=site&host=kvm1&host=kvm2\n")
		s.on("", failOver)
		s.expect(api.SiteFailedOver, "The failover has finished, and 4 machines are at the standby site.")
		s.on("kvm1", bootOldCopy)
		s.relay("kvm1", &rpc.HostAlert{Rule: api.RuleReadOnly, Subject: "erp", Value: 1})
		s.expect(api.SiteHostBack, "weir failback --plan site --host kvm1\n")
		s.on("kvm2", bootOldCopy)
		s.expect(api.SiteHostBack)

		run := api.FailbackRun{ID: "1", FailbackScope: api.FailbackScope{Plan: "site"}, Stage: api.StageCopying}
		for _, g := range s.plan.Groups {
			run.Machines = append(run.Machines, api.FailbackMachine{GroupID: g.ID})
		}

		s.other.Failbacks = []api.FailbackRun{run}
		s.expect(api.SiteFailingBack)
		s.on("", comeHome)
		s.other.Failbacks, s.cluster.Hosts = nil, nil
		s.expect(api.SiteProtected, "The failback has finished. 4 machines are at home")

		if ticks = s.ticks; s.webhooks < 20 {
			t.Fatalf("the webhooks got only %d messages", s.webhooks)
		}
	}
}

func TestIncidentHidesNoOtherProblem(t *testing.T) {
	for want, cause := range map[string]func(*watchedSite){
		"capacity p1:/srv firing": func(s *watchedSite) {
			s.other.Space = []api.Space{{
				Path:      "/srv",
				SizeBytes: 100,
				FreeBytes: 1,
			}}
		},
		"lag kvm2/web firing": func(s *watchedSite) {
			*s.cluster.Groups[3].Contact.LagMs, s.cluster.Groups[3].Contact.Policy.LagLimitMs = 400_000, 500_000
		},
		"another copy is running": func(s *watchedSite) { s.cluster.Groups[0].Machine.Sightings[0].State = rpc.SightingRunning },
		"libvirt does not answer": func(s *watchedSite) {
			s.plan.CheckProblems, s.plan.Readiness.Problems = 1, []string{"libvirt does not answer"}
		},
		"read_only kvm2/db firing": func(s *watchedSite) {
			s.relay("kvm2", &rpc.HostAlert{
				Rule:    api.RuleReadOnly,
				Subject: "db",
				Value:   1,
			})
		},
		"gateway dr reports: no rounds": func(s *watchedSite) {
			s.relay("dr", &rpc.HostAlert{
				Rule:    api.RuleMachine,
				Subject: "db",
				Value:   1,
				Text:    "no\nrounds",
			}, &rpc.HostAlert{Rule: api.RuleGatewaySilent, Value: 1})
		},
	} {
		s := newWatchedSite(t)
		s.on("kvm1", failOver)
		s.on("kvm1", bootOldCopy)
		s.expect(api.SiteHostBack, "The failover has finished. Host kvm1 is online")
		cause(s)
		s.expect(api.SiteHostBack, want)
	}
}

func TestHostThatReturnsWithoutAFailover(t *testing.T) {
	s := newWatchedSite(t)
	s.on("kvm1", func(g *rpc.GroupStatus) { g.Contact.State, *g.Contact.AgeMs = api.GatewayStopped, 1 }) // by its UPS
	s.expect(api.SiteHostLost, "Host kvm1 is unreachable")
	s.on("kvm1", comeHome)
	*s.cluster.Groups[0].Contact.LagMs = 400_000
	s.expect(api.SiteAtRisk, "Protection has not caught up yet")
	s.expect(api.SiteAtRisk)
	s.expect(api.SiteAtRisk, "lag kvm1/db firing", "plan_not_ready site firing")
}

func TestFailoverThatStartsNothingIsNotCalledFinished(t *testing.T) {
	s := newWatchedSite(t)
	if _, err := s.engine.Silence(alerts.Silence{
		Rule:  api.RuleGatewaySilent,
		Made:  s.now,
		Until: s.now.Add(time.Hour),
	}); err != nil {
		t.Fatal(err)
	}

	s.on("kvm1", lose)
	s.expect(api.SiteHostLost)
	s.on("kvm1", func(g *rpc.GroupStatus) { failOver(g); g.Machine.Live.Domain = "" })
	s.expect(api.SiteNotStarted, "weir failover --plan site --machine db --machine erp\n")
}

func TestLostHostHidesNoFaultOfTheNode(t *testing.T) {
	st := api.Status{
		Health: api.Health{State: api.HealthDegraded, Reason: "a clone has failed"},
		Groups: []api.Group{{
			Name:    "web",
			Volumes: []string{"v"},
			Gateway: &api.GatewayContact{Name: "kvm1", State: api.GatewaySilent},
		}},
	}
	if seen := alerts.Evaluate(&alerts.Facts{Status: st}); !strings.Contains(fmt.Sprint(seen), "a clone has failed") {
		t.Errorf("observations: %v", seen)
	}
}
