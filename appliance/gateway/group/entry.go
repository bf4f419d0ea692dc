package group

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate"
	"github.com/weirstor/weir/target/shell"
)

// Entry is a group's entry in the set. It guards the group's state:
//
//	opening -> serving  the group was recovered and started
//	opening -> failed   that failed; other groups are not affected
//	serving -> opening  for a decision, a failback or a deletion
//	failed  -> opening  for a restore or a deletion
//
// The caller that moves an entry to the opening state owns the group's files until the entry leaves
// that state.
type Entry struct {
	Home       *Home
	Name       string          // same as in the home
	Record     *Stored[Record] // likewise
	Unreadable bool            // the record is unreadable, so the group stays failed
	deciding   sync.Mutex      // one decision or deletion at a time
	state      atomic.Pointer[EntryState]
}

// EntryState is a snapshot of an entry's state. It is replaced, never modified.
type EntryState struct {
	Group *Group // set while serving
	Err   error  // set while failed

	ID       ident.GroupID // zero if unknown
	Opened   time.Time     // when the latest opening began
	what     string        // the current step of the opening
	progress *api.Progress
}

// Obstacle returns why the latest attempt to restore the group has failed and what to do, or "".
func (st *EntryState) Obstacle() string {
	if st.progress == nil {
		return ""
	}
	return st.progress.Waiting
}

// Current returns the entry's state. Comparing two results shows whether the state has changed in
// between.
func (s *Entry) Current() *EntryState { return s.state.Load() }

// BeginDecision waits until no other decision about the group, or deletion of it, is being made.
// The caller must call end.
func (s *Entry) BeginDecision() (end func()) {
	s.deciding.Lock()
	return s.deciding.Unlock
}

// Begin moves the entry from the state was to the opening state. It returns false if the entry is
// no longer in was.
func (s *Entry) Begin(was *EntryState, what string) bool {
	return s.state.CompareAndSwap(was, &EntryState{ID: was.ID, Opened: time.Now(), what: what})
}

// Report records the progress of an opening.
func (s *Entry) Report(what string, p *api.Progress) {
	st := *s.state.Load()
	st.what, st.progress = what, p
	s.state.Store(&st)
	s.Home.Proc.SetStartProgress(what, p)
}

// Serve moves the entry from the opening state to serving.
func (s *Entry) Serve(g *Group) {
	s.state.Store(&EntryState{Group: g, ID: g.Path.ID(), Opened: g.Opened})
}

// SetFailed moves the entry to the failed state, and publishes err unless it is a cancellation.
func (s *Entry) SetFailed(err error) {
	was := s.state.Load()
	s.state.Store(&EntryState{Err: err, ID: was.ID, Opened: was.Opened})
	if !errors.Is(err, context.Canceled) {
		s.Home.Event("error", "group.failed", fmt.Sprintf("group %s is not served: %v", s.Name, err))
	}
}

// Serving returns the open group, or an error that says why it is not open.
func (s *Entry) Serving() (*Group, error) {
	switch st := s.state.Load(); {
	case st.Group != nil:
		return st.Group, nil
	case st.Err != nil:
		return nil, api.Advise(fmt.Errorf("%w: group %s could not be opened: %v", api.ErrUnavailable, s.Name, st.Err), "%s", s.health(st).Action)
	}
	return nil, api.WithAdvice(fmt.Errorf("%w: group %s is being opened", api.ErrUnavailable, s.Name),
		api.Step("to see its progress, run", "weir group show "+shell.Word(s.Name)))
}

func (s *Entry) health(st *EntryState) api.Health {
	switch {
	case st.Group != nil:
		return st.Group.status().health()
	case st.Err == nil:
		h := api.Health{State: api.HealthStarting, Reason: cmp.Or(st.what, "it is being opened"), Progress: st.progress}
		if st.Obstacle() != "" {
			h.Action = api.Step("to cancel the restore", "weir group restore "+shell.Word(s.Name)+" --cancel")
		}
		return h
	}

	action := api.Step("remove the cause and restart the gateway; or fetch the group from the cluster, which moves the present directory aside",
		"weir group restore "+shell.Word(s.Name))
	if s.Unreadable {
		action = fmt.Sprintf("restore %s from a backup, or write {} into it, which resets the group's settings; then restart the gateway", s.Home.RecordPath())
	}

	return api.Health{
		State:  api.HealthFailed,
		Rule:   api.RuleReadOnly,
		Reason: "it could not be opened: " + st.Err.Error(),
		Action: action,
	}
}

// Describe returns the status of the group and of the volumes that it serves.
func (s *Entry) Describe() (out api.Group, volumes []api.Volume) {
	st := s.state.Load()
	if g := st.Group; g != nil {
		described := g.describer()
		for _, v := range g.Path.Volumes() {
			volumes = append(volumes, described(v))
		}
		return g.Summary(), volumes
	}

	f := s.Record.Get()
	out = api.Group{
		Name:             s.Name,
		ID:               st.ID.String(),
		Opened:           st.Opened,
		Weight:           s.Home.weight(),
		Health:           s.health(st),
		Replication:      "on",
		LagUnknown:       true,
		Mode:             api.GroupMode{Mode: api.ModeAsync},
		Branches:         s.Home.Branches(),
		Deciding:         string(f.Act),
		DecidingProgress: st.progress,
	}

	if f.Sync != nil && f.Sync.On {
		out.Mode.Mode = api.ModeSync
	}

	for _, v := range f.Volumes {
		if !v.Gone {
			out.Volumes = append(out.Volumes, v.Name)
		}
	}

	if st.Err != nil {
		out.Replication, out.Error = replicationWord(replicate.Stopped), out.Health.Reason
		if !s.Unreadable {
			out.Choices = []string{api.ActRestore}
		}
	}

	return out, nil
}

// NewEntry reads the group's record, if there is one. The entry is in the opening state, or failed
// if the record is unreadable.
func NewEntry(shared *Shared, name string, now time.Time) *Entry {
	home := &Home{
		Shared:     shared,
		Proc:       shared.Proc,
		Cluster:    shared.Cluster,
		Name:       name,
		configured: shared.Proc.Config.Group(name),
	}

	var err error
	if name == api.DefaultGroup {
		home.Record = mainRecord(shared.File)
	} else {
		home.Record, err = readRecord[Record](home.Proc.Files, home.RecordPath(), home.ReportRepair)
	}

	home.limitWhileClosed()
	entry := &Entry{Home: home, Name: name, Record: home.Record}
	st := &EntryState{Opened: now}
	if last := entry.Record.Get().Granted; last != nil {
		st.ID = last.Group
	}

	entry.state.Store(st)
	if entry.Unreadable = err != nil && !errors.Is(err, os.ErrNotExist); entry.Unreadable {
		entry.Record.Refuse(err)
		entry.SetFailed(err)
	}

	return entry
}
