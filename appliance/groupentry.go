package appliance

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate"
)

// groupEntry is a group's entry in the set, and guards its state:
//
//	opening -> serving   it was recovered and started
//	opening -> failed    it could not be; the others go on
//	serving -> opening   a decision or a failback, which the next opening carries out; or its deletion
//	failed  -> opening   a restore, or its deletion
//
// Who has put it into state opening owns the group's files until it leaves that state.
type groupEntry struct {
	home       *groupHome
	name       string             // same as in the home
	record     *record[groupFile] // likewise
	unreadable bool               // its record: nothing is known of it, and it stays failed
	deciding   sync.Mutex         // one decision or deletion at a time
	state      atomic.Pointer[entryState]
}

// entryState is replaced, never changed.
type entryState struct {
	group *group // serving
	err   error  // failed

	id       ident.GroupID // zero: not known
	opened   time.Time     // when the latest opening began
	what     string        // is being done for it
	progress *api.Progress
}

// current returns the entry's state. Comparing two results shows whether the state has changed in between.
func (s *groupEntry) current() *entryState { return s.state.Load() }

// beginDecision waits until no other decision about the group, or deletion of it, is being made. The caller must call end.
func (s *groupEntry) beginDecision() (end func()) {
	s.deciding.Lock()
	return s.deciding.Unlock
}

// begin enters state opening from was; false if the entry has left that.
func (s *groupEntry) begin(was *entryState, what string) bool {
	return s.state.CompareAndSwap(was, &entryState{id: was.id, opened: time.Now(), what: what})
}

// report says how far an opening is.
func (s *groupEntry) report(what string, p *api.Progress) {
	st := *s.state.Load()
	st.what, st.progress = what, p
	s.state.Store(&st)
	s.home.proc.setOpening(what, p)
}

func (s *groupEntry) serve(g *group) {
	s.state.Store(&entryState{group: g, id: g.path.ID(), opened: g.opened})
}

func (s *groupEntry) setFailed(err error) {
	was := s.state.Load()
	s.state.Store(&entryState{err: err, id: was.id, opened: was.opened})
	if !errors.Is(err, context.Canceled) {
		s.home.event("error", "group.failed", fmt.Sprintf("group %s is not served: %v", s.name, err))
	}
}

// serving returns the group, or why there is none.
func (s *groupEntry) serving() (*group, error) {
	switch st := s.state.Load(); {
	case st.group != nil:
		return st.group, nil
	case st.err != nil:
		return nil, api.Advise(fmt.Errorf("%w: group %s could not be opened: %v", api.ErrUnavailable, s.name, st.err), "%s", s.health(st).Action)
	}
	return nil, api.Advise(fmt.Errorf("%w: group %s is being opened", api.ErrUnavailable, s.name), "weir group show %s says how far it is", s.name)
}

func (s *groupEntry) health(st *entryState) api.Health {
	switch {
	case st.group != nil:
		return st.group.status().health()
	case st.err == nil:
		return api.Health{State: api.HealthStarting, Reason: cmp.Or(st.what, "it is being opened"), Progress: st.progress}
	}
	action := "remove the cause and restart the gateway; or fetch what the cluster has, which keeps the present folder aside: weir group restore " + s.name
	if s.unreadable {
		action = fmt.Sprintf("bring %s back from a backup, or write {} into it, which forgets the group's settings; then restart the gateway", s.home.recordPath())
	}
	return api.Health{State: api.HealthFailed, Reason: "it could not be opened: " + st.err.Error(), Action: action}
}

// describe returns what is known of the group, and of the volumes that it serves.
func (s *groupEntry) describe() (out api.Group, volumes []api.Volume) {
	st := s.state.Load()
	if g := st.group; g != nil {
		described := g.describer()
		for _, v := range g.path.Volumes() {
			volumes = append(volumes, described(v))
		}
		return g.summary(), volumes
	}
	f := s.record.get()
	out = api.Group{Name: s.name, ID: st.id.String(), Opened: st.opened, Weight: s.home.weight(), Health: s.health(st), Replication: "on", LagUnknown: true,
		Mode: api.GroupMode{Mode: api.ModeAsync}, Branches: s.home.branches(), Deciding: string(f.Act), DecidingProgress: st.progress}
	if f.Sync != nil && f.Sync.On {
		out.Mode.Mode = api.ModeSync
	}
	for _, v := range f.Volumes {
		if !v.Gone {
			out.Volumes = append(out.Volumes, v.Name)
		}
	}
	if st.err != nil {
		out.Replication, out.Error = replicationWord(replicate.Stopped), out.Health.Reason
		if !s.unreadable {
			out.Choices = []string{api.ActRestore}
		}
	}
	return out, nil
}
