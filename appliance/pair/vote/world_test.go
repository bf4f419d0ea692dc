package vote

import (
	"fmt"
	"slices"
)

// flaw is a deliberate mistake in the model's supervisor or witness.
type flaw string

const (
	noFlaw            flaw = ""
	yieldNotDurable   flaw = "a yield is not saved"
	secondaryFirst    flaw = "the secondary records paired before the primary"
	grantsTwice       flaw = "the witness grants a generation twice"
	aloneWithoutVote  flaw = "the primary releases its syncs when the link breaks"
	uncleanStopHidden flaw = "a stop with unsynced writes is reported as clean"
	defectsIgnored    flaw = "a gateway reports that it is open although groups have failed"
	earlyReply        flaw = "a gateway on probation answers hosts"
)

// syncMode says what a gateway's syncs wait for.
type syncMode uint8

const (
	ownDisk syncMode = iota
	bothDisks
	blocked // both disks, on a link that is gone
)

// maxQueue bounds the messages in flight in one direction. A sender that exceeds it fails the test.
const maxQueue = 12

// member is one machine with its disk, its supervisor and its end of the link. The supervisor's
// fields follow only from Steps.
type member struct {
	saved    Record
	complete bool // the disk has every acknowledged write
	defects  int  // groups that would not open, or Unusable; a resync copies the primary's

	running  bool
	m        Machine
	gateway  bool
	starting bool // the gateway has not reported Opened or Failed
	mode     syncMode
	mirror   bool   // accepts data connections
	resync   uint64 // the running resync
	copied   bool   // the resync has finished, and the machine has not been told yet
	mapValid bool   // the dirty map covers every difference from the other disk
	asking   Ballot

	linked bool
	inbox  [maxQueue]Status
	queued int
}

// world is a pair and its witness. It is comparable, so that a search can recognize a state.
type world struct {
	members   [2]member
	intact    bool // the link carries data
	identical bool // the disks have the same content
	witness   Ballot
	asked     [2]uint64 // bit g: a vote for generation base+g was sent, and may arrive at any time, any number of times
	granted   [2]uint64 // bit g: it was granted, and the answer may arrive at any time
	base      uint64
	faults    int
	flaw      flaw
	violation string
}

// move is something that can happen next.
type move struct {
	name  string
	who   int
	fault bool
	do    func(w *world, i int)
}

func (mv move) String() string { return fmt.Sprintf("%c: %s", 'a'+mv.who, mv.name) }

func newWorld(f flaw) world {
	w := world{flaw: f}
	w.members[0] = member{saved: Init(Copy{1}, 0), complete: true}
	w.members[1] = member{saved: Join(Copy{2})}
	return w
}

func (w *world) failf(format string, args ...any) {
	if w.violation == "" {
		w.violation = fmt.Sprintf(format, args...)
	}
}

// run is the supervisor.
func (w *world) run(i int, s Step) {
	x, other := &w.members[i], &w.members[1-i]
	if s.Save != nil && (w.flaw != yieldNotDurable || s.Save.State != Stale) {
		if x.saved = *s.Save; x.saved.Check() != nil {
			w.failf("saved an invalid record: %v", x.saved.Check())
		}
	}

	for _, a := range s.Actions {
		switch a {
		case StartGateway:
			if x.gateway || x.mirror {
				w.failf("started a gateway while it ran one or served the mirror")
			}
			x.gateway, x.mode, x.mapValid = true, ownDisk, w.identical
			other.mapValid, w.identical, x.starting = false, false, true
		case GoAlone:
			x.mode, x.resync, x.copied = ownDisk, 0, false
		case StartResync:
			if !s.Full && !x.mapValid && w.intact {
				w.failf("resynced from a dirty map that lacks differences")
			}
			x.resync = s.Resync
		case ServeMirror:
			if x.gateway {
				w.failf("served the mirror while it ran a gateway")
			}
			if x.complete && !other.complete {
				w.failf("lost acknowledged writes: the only complete copy is overwritten")
			}
			if x.complete && other.starting && w.intact {
				w.failf("a complete copy is given up for a gateway that has not started")
			}
			x.mirror, x.complete = true, false
		case StopMirror:
			x.mirror = false
		case Exit:
			w.stop(i)
			return
		}
	}

	if s.Send != nil && w.intact {
		other.inbox[other.queued] = *s.Send
		other.queued++
	}

	if s.Ask != nil {
		x.asking = *s.Ask
		if s.Ask.Generation >= w.base { // a rolled back machine may ask for less, which can only be refused
			w.asked[i] |= 1 << (s.Ask.Generation - w.base)
		}
	}
}

func (w *world) stop(i int) {
	x := &w.members[i]
	*x = member{saved: x.saved, complete: x.complete, defects: x.defects}
	w.intact = false
}

// mirrors reports whether the writes of member i reach the other disk.
func (w *world) mirrors(i int) bool { return w.intact && w.members[1-i].mirror }

func (w *world) acknowledges(i int) bool {
	x := &w.members[i]
	return x.gateway && (!x.starting || w.flaw == earlyReply) && (x.mode == ownDisk || x.mode == bothDisks && w.mirrors(i))
}

// apply makes a move. Hosts write all the time, so every gateway that can then acknowledges a
// write.
func (w *world) apply(mv move) {
	if mv.fault {
		w.faults++
	}

	mv.do(w, mv.who)
	if w.acknowledges(0) && w.acknowledges(1) {
		w.failf("two machines acknowledge writes")
	}

	for i := range w.members {
		if x := &w.members[i]; w.acknowledges(i) {
			if !x.complete {
				w.failf("lost acknowledged writes: %c serves a copy that lacks them", 'a'+i)
			}
			if x.mode == ownDisk {
				w.members[1-i].complete = false
			}
		}
	}
}

// progress lists the moves that happen sooner or later if nothing fails, apart from the votes.
func (w *world) progress() (l []move) {
	for i := range w.members {
		x, other := &w.members[i], &w.members[1-i]
		add := func(possible bool, name string, do func(*world, int)) {
			if possible {
				l = append(l, move{name, i, false, do})
			}
		}

		add(!x.running, "starts", start)
		add(x.linked && x.queued > 0, "receives", receive)
		add(x.linked && !w.intact, "notices that the link is down", noticeLinkDown)
		add(i == 0 && x.running && other.running && !x.linked && !other.linked, "connects", connect)
		add(x.resync != 0 && !x.copied && w.mirrors(i), "finishes copying", finishCopy)
		add(x.copied, "reports the resync", reportResync)
		add(x.m.staysOut, "has space again", stayOut(false))
	}

	for i := range w.members {
		if x := &w.members[i]; x.starting {
			l = append(l, move{"finishes its start", i, false, finishStart})
		}
	}

	return l
}

// votes lists the arrivals of votes and answers, including late and repeated ones.
func (w *world) votes() (l []move) {
	for i := range w.members {
		x := &w.members[i]
		for g := uint64(0); w.asked[i]>>g != 0; g++ {
			b := Ballot{w.base + g, x.saved.Copy}
			switch {
			case w.asked[i]>>g&1 == 0:
				continue
			case b.Generation > w.witness.Generation, w.flaw == grantsTwice && b.Generation == w.witness.Generation:
				l = append(l, move{"the witness grants a vote", i, false, func(w *world, i int) { w.witness, w.granted[i] = b, w.granted[i]|1<<g }})
			case b != w.witness && x.running:
				l = append(l, move{"is refused", i, false, func(w *world, i int) { w.run(i, w.members[i].m.Voted(b, w.witness)) }})
			}

			if w.granted[i]>>g&1 == 1 && x.running {
				l = append(l, move{"learns of a grant", i, false, func(w *world, i int) { w.run(i, w.members[i].m.Voted(b, b)) }})
			}
		}

		if x.asking != (Ballot{}) {
			l = append(l, move{"gets no answer", i, false, giveUpVote})
		}
	}

	return l
}

// disturbances lists the faults and the operator's requests that are possible.
func (w *world) disturbances() (l []move) {
	for i := range w.members {
		x := &w.members[i]
		add := func(possible bool, name string, do func(*world, int)) {
			if possible && x.running {
				l = append(l, move{name, i, true, do})
			}
		}

		add(true, "crashes", (*world).stop)
		add(true, "shuts down", shutDown)
		serves := x.gateway && !x.starting
		canBreak := x.starting && x.saved.Basis != 0 && x.defects == 0
		add(canBreak, "cannot start", func(w *world, i int) { w.members[i].defects = Unusable })
		add(x.starting && x.saved.Basis != 0, "declines to start", decline)
		add(!x.gateway && !x.mirror && !x.m.staysOut, "stays out", stayOut(true))
		add(x.m.resting, "stops waiting", func(w *world, i int) { w.run(i, w.members[i].m.Retry(true)) })
		add(serves, "yields", func(w *world, i int) { w.run(i, w.members[i].m.Yield(w.stopGateway(i, true))) })
		add(serves, "yields with unsynced writes", func(w *world, i int) { w.run(i, w.members[i].m.Yield(w.stopGateway(i, false))) })
		add(x.gateway && x.m.own.InSync, "ticks", tick)
		add(serves && x.saved.State != Single, "removes the pair", remove)
		add(i == 0 && w.intact, "loses the link", func(w *world, _ int) { w.intact = false })
	}

	return l
}

func start(w *world, i int) {
	m, s := Start(w.members[i].saved)
	w.members[i].running, w.members[i].m = true, *m
	w.run(i, s)
}

func finishStart(w *world, i int) {
	x, other := &w.members[i], &w.members[1-i]
	x.starting = false

	if !x.m.Accepts(x.defects) && w.flaw != defectsIgnored {
		defects := x.defects
		if defects == Unusable && (other.defects == Unusable || !other.isCandidate()) {
			x.defects = 0 // nothing can serve until an operator removes the cause
		}
		x.gateway = false
		w.run(i, x.m.Failed(defects))
		return
	}

	if other.isCandidate() && other.defects < x.defects && !x.m.tolerant && x.m.partner.Defects != Unusable {
		w.failf("%c serves with %d defects, although the other copy is complete and has %d", 'a'+i, x.defects, other.defects)
	}

	w.run(i, x.m.Opened())
}

// decline leaves the role to the partner, as a member does that is short of space.
func decline(w *world, i int) {
	x := &w.members[i]
	x.starting = false
	x.gateway = false
	w.run(i, x.m.Decline())
}

func stayOut(out bool) func(*world, int) {
	return func(w *world, i int) { w.run(i, w.members[i].m.StayOut(out)) }
}

// isCandidate reports whether the member has every acknowledged write, and knows that its copy is
// consistent.
func (x *member) isCandidate() bool { return x.complete && x.saved.State != Resyncing }

func connect(w *world, _ int) {
	w.intact = true
	for i := range w.members {
		w.members[i].linked = true
		w.run(i, w.members[i].m.LinkUp())
	}
}

func receive(w *world, i int) {
	x := &w.members[i]
	p := x.inbox[0]
	copy(x.inbox[:], x.inbox[1:])
	x.queued--
	w.run(i, x.m.Receive(p))
}

func noticeLinkDown(w *world, i int) {
	x := &w.members[i]
	x.linked, x.inbox, x.queued = false, [maxQueue]Status{}, 0
	if x.mode == bothDisks {
		if x.mode = blocked; w.flaw == aloneWithoutVote {
			x.mode = ownDisk
		}
	}
	w.run(i, x.m.LinkDown())
}

func finishCopy(w *world, i int) {
	x, other := &w.members[i], &w.members[1-i]
	x.copied, x.mode, x.mapValid, other.complete = true, bothDisks, true, x.complete
	other.defects = x.defects
	if w.flaw == secondaryFirst {
		p := x.m.own
		p.State, p.Generation, p.Partner, p.InSync = Paired, p.Generation+1, other.saved.Copy, true
		w.run(1-i, other.m.Receive(p))
	}
}

func reportResync(w *world, i int) {
	x := &w.members[i]
	id := x.resync
	x.resync, x.copied = 0, false
	w.run(i, x.m.Resynced(id))
}

func giveUpVote(w *world, i int) {
	x := &w.members[i]
	b := x.asking
	x.asking = Ballot{}
	w.run(i, x.m.Unanswered(b))
}

func tick(w *world, i int) { w.run(i, w.members[i].m.Tick()) }

func remove(w *world, i int) {
	s, _ := w.members[i].m.Remove() // a refusal has an empty Step
	w.run(i, s)
}

// stopGateway returns whether the supervisor reports a clean stop.
func (w *world) stopGateway(i int, inOrder bool) (clean bool) {
	x := &w.members[i]
	w.identical = inOrder && x.mode == bothDisks && w.mirrors(i)
	x.gateway, x.starting = false, false
	return w.identical || w.flaw == uncleanStopHidden
}

func shutDown(w *world, i int) {
	w.run(i, w.members[i].m.Shutdown(w.members[i].gateway && w.stopGateway(i, true)))
	w.stop(i)
}

// settled reports whether the pair is in sync or was removed.
func (w *world) settled() bool {
	for i := range w.members {
		x := &w.members[i]
		if w.acknowledges(i) && (x.saved.State == Single || x.m.CanSwitch() == nil) {
			return true
		}
	}
	return false
}

// settle lets the link work and nothing fail, with an unreachable witness, until nothing more
// happens.
func (w *world) settle() {
	for range 200 {
		l := w.progress()
		for i := range w.members {
			if w.members[i].m.resting && len(l) == 0 {
				l = append(l, move{"tries again", i, false, func(w *world, i int) { w.run(i, w.members[i].m.Retry(false)) }})
			}
		}
		if len(l) == 0 {
			return
		}
		w.apply(l[0])
	}

	w.failf("the machines never stop exchanging messages")
}

func (w *world) moves(maxFaults int) []move {
	if w.faults >= maxFaults {
		return slices.Concat(w.progress(), w.votes())
	}
	return slices.Concat(w.progress(), w.votes(), w.disturbances())
}
