package raftstore

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/replica"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/tests/testenv"
)

// callsWithoutEffectOnJournals are the calls of a gateway that change neither a journal nor
// anything that its length depends on. They get only generated requests.
var callsWithoutEffectOnJournals = strings.Fields(`
	Provider/AdmitConversion
	Provider/HavePacks Bulk/PutPack Lending/Find Lending/PutBorrowed Witness/Vote Points/Mend Signatures/SignBlocks
	Provider/ChangeHost Provider/Points Provider/ReadPoint Provider/PointExtents Provider/Leaves Provider/WaitPoint
	Provider/ExplainPoint Blocks/SumBlocks Blocks/CompareBlocks Blocks/ReadBlocks Blocks/ChangedBlocks Points/Together
	Points/Rule Points/Machine Journal/FindInJournal Journal/JournalActivity Journal/AssemblePoint Points/AddPin
	Points/RemovePin Points/Pins Provider/AddDisk Provider/RemoveDisk Provider/VerifyDisk Points/MoveDisks
	Points/RepairDisk Provider/Disks Clones/ServeClone Clones/SetAccess Clones/FindClone Clones/FillClone
	Clones/DeleteClone Clones/GroupSettings Plans/MovePlan Plans/ExchangeFailbacks Provider/Status Cluster/Lead
	Cluster/Placement Cluster/Transfer Cluster/Autopilot Points/Scrub Points/Scrubbed Provider/ChangeMachine
	Journal/EndSearch Queries/ReadAnswer`)

// journaledHistory is a retainedHistory with some hours of journal from before the minimum
// retention was set, so that no lock protects their bases.
type journaledHistory struct {
	*retainedHistory
	volume  ident.VolumeID
	seconds []moment
}

func newJournaledHistory(t *testing.T) *journaledHistory {
	h := &journaledHistory{retainedHistory: newRetainedHistory(t, newTestCluster(t))}
	h.volume = h.gw.volume
	h.propose(&meta.SetMinimumRetention{Shorten: true})
	h.awaitLevel(meta.LevelJournal)
	h.resume()
	h.w.setRule(&rpc.RetentionRule{Last: 100, JournalSeconds: minimumDays * 24 * 3600})

	// The first point is in no segment. With its usual time in 1970, it would be locked as the point of
	// a past day, and so would protect all later ones.
	first, packs := h.w.write("")
	first.Time = time.Now().UnixNano()
	_, err := h.gw.send(first, packs...)
	wantErr(t, err, nil)

	for range 3 {
		h.ahead.Add(int64(time.Hour))
		h.seconds = append(h.seconds, h.w.moments(3)...)
	}

	h.w.sameEverywhere(h.testCluster, h.gw.head)
	h.propose(&meta.SetMinimumRetention{Days: minimumDays})
	return h
}

// try sends a request as the gateway. A refusal is as good as a call without an effect.
func (h *journaledHistory) try(method string, request any) { _ = h.ask(h.gw.cl, method, request) }

// worstUses returns, for each call that the length of a journal may depend on, the uses that come
// closest to shortening it.
func (h *journaledHistory) worstUses() map[string][]func() {
	group := h.gw.group.UUID[:]
	send := func(method string, request any) func() { return func() { h.try(method, request) } }
	eachPoint := func(do func(p *rpc.PointInfo)) func() {
		return func() {
			for _, p := range h.gw.points() {
				do(p)
			}
		}
	}
	deleteAll := func(override, expired bool) func() {
		return eachPoint(func(p *rpc.PointInfo) {
			h.try("Provider/DeletePoints", &rpc.DeletePointsRequest{Points: []*rpc.Point{p.Point}, Override: override, Expired: expired})
		})
	}
	setRule := func(rule *rpc.RetentionRule, followDefault bool) func() {
		return send("Points/SetRule", &rpc.SetRuleRequest{Group: group, Rule: rule, FollowDefault: followDefault})
	}

	uses := map[string][]func(){
		"Provider/OpenSession":  {h.resume},
		"Provider/DeletePoints": {deleteAll(false, false), deleteAll(true, false), deleteAll(false, true)},
		"Provider/DeleteGroup":  {send("Provider/DeleteGroup", &rpc.DeleteGroupRequest{Group: group, Override: true})},
		"Provider/SetRetention": {send("Provider/SetRetention", &rpc.SetRetentionRequest{Group: group})},
		"Provider/NamePoint": {eachPoint(func(p *rpc.PointInfo) {
			h.try("Provider/NamePoint", &rpc.NamePointRequest{Point: p.Point, Name: ident.NewUUID().String()})
		})},
		"Points/SetRule": {
			setRule(&rpc.RetentionRule{Last: 1, Daily: minimumDays, JournalSeconds: 1}, false),
			setRule(&rpc.RetentionRule{Last: 120, Minutely: 60, Hourly: 24, Daily: 9}, true),
		},
		"Points/SetQuota": {func() {
			testenv.Until(h.t, "the node knows the group's size", func() bool { return h.nodes["n1"].store.StoredBytes(h.gw.group) > 0 })
			h.try("Points/SetQuota", &rpc.SetQuotaRequest{Group: group, Bytes: 10})
		}},
		"Points/SetMachine": {func() {
			h.resume()
			h.try("Points/SetMachine", &rpc.SetMachineRequest{Group: group, Term: h.gw.term, Definition: []byte(ident.NewUUID().String())})
			h.w.epoch("")
		}},
		"Journal/TrimJournal": {
			send("Journal/TrimJournal", &rpc.TrimJournalRequest{Group: group, Unretained: true}),
			send("Journal/TrimJournal", &rpc.TrimJournalRequest{Group: group, KeepSeconds: new(uint32(0)), Deleted: []uint64{1, 4, 7}}),
			func() { // the node's clock has jumped, so the request is old enough
				h.ahead.Add(int64(30 * 24 * time.Hour))
				last := h.seconds[len(h.seconds)-1].info.GetTime()
				h.try("Journal/TrimJournal", &rpc.TrimJournalRequest{Group: group, BegunBefore: last, Through: 1 << 40})
			},
		},
	}

	for _, commit := range h.harmfulCommits() {
		uses["Provider/Commit"] = append(uses["Provider/Commit"], func() { h.resume(); commit() })
	}
	return uses
}

// wantAllSeconds has the node apply the retention rule and the journal's policy, and checks that its
// journal offers every second.
func (h *journaledHistory) wantAllSeconds(after string) {
	h.t.Helper()
	excess := consensus.View(h.nodes["n1"].raft, func(s *meta.State) []uint64 {
		return s.Excess(h.gw.group, 1000, func(uint64) bool { return false })
	})
	h.propose(&meta.Prune{Groups: []meta.PruneGroup{{Group: h.gw.group, Delete: excess}}})

	copies := h.nodes["n1"].store.Copies
	_, err := copies.TrimJournal(h.gw.group, replica.JournalTrim{DryRun: true})
	wantErr(h.t, err, nil)

	for _, m := range h.seconds {
		found, _, err := copies.FindInJournal(h.gw.group, replica.JournalQuery{Time: m.info.GetTime(), Exclude: h.laterNumbers()})
		if err != nil || found.Number != m.info.GetNumber() {
			h.t.Fatalf("after %s, the time of point %d gives point %d: %v", after, m.info.GetNumber(), found.Number, err)
		}
	}
}

// laterNumbers lists the points after the seconds. A jump of the node's clock can give them earlier
// times.
func (h *journaledHistory) laterNumbers() (numbers []uint64) {
	head := consensus.View(h.nodes["n1"].raft, func(s *meta.State) uint64 { return s.PointsOf(h.gw.group).Head().Number })
	for n := h.seconds[len(h.seconds)-1].info.GetNumber() + 1; n <= head; n++ {
		numbers = append(numbers, n)
	}
	return numbers
}

// assembleAll assembles every second, and compares it with the model.
func (h *journaledHistory) assembleAll() {
	h.t.Helper()
	copies := h.nodes["n1"].store.Copies
	for _, m := range h.seconds {
		testenv.Until(h.t, "the point is assembled", func() bool {
			done, _, err := copies.Assemble(h.t.Context(), h.gw.group, m.info.GetNumber())
			wantErr(h.t, err, nil)
			return done != nil
		})

		reader, err := copies.Point(m.point)
		wantErr(h.t, err, nil)

		got := make([]byte, len(m.content))
		wantErr(h.t, reader.ReadAt(h.volume, got, 0), nil)
		if !bytes.Equal(got, m.content) {
			h.t.Fatalf("point %d has other content", m.info.GetNumber())
		}
	}
}

// TestNoGatewayCallShortensTheJournal makes every call that a gateway may make under a minimum
// retention, first one by one and then in random combinations. Every earlier second must remain,
// and have the content of the model (guarantee G43).
func TestNoGatewayCallShortensTheJournal(t *testing.T) {
	h := newJournaledHistory(t)
	rng, worst := h.w.rng, h.worstUses()
	generated := func(method string) {
		h.gw.term = consensus.View(h.nodes["n1"].raft, func(s *meta.State) uint64 { g, _ := s.Group(h.gw.group); return g.Term })
		_ = requestMaker{h.estate, rng, rpc.FromPoint(h.seconds[rng.IntN(len(h.seconds))].point)}.call(method)
	}

	type step struct {
		method string
		do     func()
	}

	var steps []step
	for _, method := range gatewayMethods() {
		if len(worst[method]) == 0 && !slices.Contains(callsWithoutEffectOnJournals, method) {
			t.Fatalf("can %s shorten a journal? Add it to worstUses, or to callsWithoutEffectOnJournals", method)
		}
		for _, use := range worst[method] {
			steps = append(steps, step{method, use})
		}
		steps = append(steps, step{method, func() { generated(method) }})
	}

	// The deletions begin, while the bases are still listed.
	steps = slices.Insert(steps, 0, step{"Provider/DeletePoints", worst["Provider/DeletePoints"][0]})

	rounds := 4
	if testing.Short() {
		rounds = 2
	}

	for range rounds {
		for _, s := range steps {
			s.do()
			h.wantAllSeconds(s.method)
		}
		rng.Shuffle(len(steps), func(i, j int) { steps[i], steps[j] = steps[j], steps[i] })
	}

	h.assembleAll()
}

// A gateway can remove the journal of a deleted volume once the minimum retention has passed. The
// status reports that, and a node's thinning, with their causes.
func TestJournalIsTrimmed(t *testing.T) {
	h := newJournaledHistory(t)
	group, node := h.gw.group.UUID[:], h.clientAs(h.nodes["n1"].opt.TLS)
	trim := func(cl *rpc.Client, request *rpc.TrimJournalRequest) *rpc.TrimJournalReply {
		t.Helper()
		reply, err := rpc.NewJournalClient(cl).TrimJournal(h.gw.ctx(), request)
		wantErr(t, err, nil)
		return reply
	}

	secondHour := &rpc.TrimJournalRequest{Group: group, DryRun: true, Deleted: []uint64{h.seconds[2].info.GetNumber()}}
	if part := trim(node, secondHour); part.From != h.seconds[3].info.GetTime() || trim(h.gw.cl, secondHour).From != 0 {
		t.Errorf("the deletion of a base would remove %v at a node, or something at a gateway", part)
	}
	if part := trim(node, &rpc.TrimJournalRequest{Group: group, DryRun: true, KeepSeconds: new(uint32(0))}); part.Until != h.seconds[8].info.GetTime() {
		t.Errorf("a rule without a journal would remove %v", part)
	}

	expiry := &rpc.TrimJournalRequest{Group: group, BegunBefore: h.seconds[1].info.GetTime()}
	if err := h.ask(h.gw.cl, "Journal/TrimJournal", expiry); !errors.Is(err, rpc.ErrBadRequest) {
		t.Errorf("a volume expires at once: %v", err)
	}

	h.pass(minimumDays*24 - 2)
	if part := trim(h.gw.cl, expiry); !part.Protected {
		t.Errorf("within the minimum retention, the gateway has removed %v", part)
	}

	h.wantAllSeconds("the previews")
	h.pass(1)
	if part := trim(h.gw.cl, expiry); part.Protected || part.Until != h.seconds[2].info.GetTime() {
		t.Errorf("after the minimum retention, the gateway has removed %v", part)
	}

	wantErr(t, h.ask(node, "Points/SetRule", &rpc.SetRuleRequest{Group: group, Rule: &rpc.RetentionRule{Last: 1, JournalSeconds: 86400}}), nil)
	testenv.Until(t, "the journal is thinned", func() bool { return trim(node, &rpc.TrimJournalRequest{Group: group, Unretained: true}).From != 0 })

	st, err := rpc.NewProviderClient(h.gw.cl).Status(h.gw.ctx(), &rpc.StatusRequest{})
	wantErr(t, err, nil)

	losses := st.GetGroups()[0].GetKept().GetJournalLosses()
	if len(losses) != 2 || losses[0].Cause != "expired_volume" || losses[1].Cause != "thinning" || losses[1].Node != "n1" {
		t.Errorf("the gateway's status has the losses %v", losses)
	}
}

// A trim reaches every replica, and fails while one is away. The loss of one replica's journal is
// reported, but the cluster still has that part.
func TestJournalIsTrimmedOnThreeNodes(t *testing.T) {
	c := startRealCluster(t, 3)
	c.awaitLevel(meta.LevelJournal)
	w := newWriter(t, c.gateway(), 1<<20, testenv.Seed(t))
	w.mustOpen()
	w.moments(4)
	w.sameEverywhere(c, w.head)

	away := c.follower()
	_, err := c.nodes[away].store.Copies.TrimJournal(w.group, replica.JournalTrim{BegunBefore: 1 << 62, Through: 4})
	wantErr(t, err, nil)

	st, err := rpc.NewProviderClient(w.cl).Status(w.ctx(), &rpc.StatusRequest{})
	wantErr(t, err, nil)
	losses := st.GetGroups()[0].GetKept().GetJournalLosses()
	if len(losses) != 1 || losses[0].Node != away || !losses[0].Elsewhere {
		t.Errorf("the status has the losses %v", losses)
	}

	// The test's gateway gives its first points a time in 1970.
	expiry := &rpc.TrimJournalRequest{Group: w.group.UUID[:], BegunBefore: int64(time.Hour)}
	c.stop(away)
	wantErr(t, c.ask(w.cl, "Journal/TrimJournal", expiry), rpc.ErrInUse)
	c.start(away)
	testenv.Eventually(t, "all nodes answer", func() error { return c.ask(w.cl, "Journal/TrimJournal", expiry) })

	for name, n := range c.nodes {
		if usage := n.store.Copies.JournalUsage(w.group); len(usage.Losses) != 1 {
			t.Errorf("%s has the journal %+v", name, usage)
		}
	}
}
