package appliance

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/gate"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
)

// groupSet finds groups and volumes by the names that people and hosts give. The gateway adds to it and removes from it; at a provider
// it is empty.
type groupSet struct {
	proc    *process
	cluster *cluster
	changes sync.Mutex                    // one change of volumes, or of the set, at a time: a name is given once
	lists   sync.RWMutex                  // locked while a volume passes from one group to another, which who looks for it would miss
	entries atomic.Pointer[[]*groupEntry] // sorted by name; replaced, never changed
}

// newGroupSet returns an empty set.
func newGroupSet(p *process, c *cluster) *groupSet {
	return &groupSet{proc: p, cluster: c}
}

// beginChange waits until no other change of the set or of its volumes is in progress, so that a name that is found to be free stays
// free. The caller must call end. Methods whose names end in Locked may only be called in between.
func (s *groupSet) beginChange() (end func()) {
	s.changes.Lock()
	return s.changes.Unlock
}

// moveVolume moves v to another group. Lookups by name find it in one of the two groups throughout.
func (s *groupSet) moveVolume(ctx context.Context, v *intercept.Volume, to *group, report func(copied, left int64)) (intercept.Moved, error) {
	return v.MoveTo(ctx, to.path, intercept.MoveOptions{Lists: &s.lists, Report: report})
}

// up says why there are no groups to ask.
func (s *groupSet) up() error {
	if !s.proc.hasGateway() {
		return api.Advise(fmt.Errorf("%w: this is a provider", api.ErrUnsupported), "ask the gateway")
	}
	return s.proc.up()
}

func (s *groupSet) all() []*groupEntry {
	if list := s.entries.Load(); list != nil {
		return *list
	}
	return nil
}

func (s *groupSet) addLocked(entry *groupEntry) {
	list := append(slices.Clone(s.all()), entry)
	slices.SortFunc(list, func(a, b *groupEntry) int { return strings.Compare(a.name, b.name) })
	s.entries.Store(&list)
}

func (s *groupSet) removeLocked(entry *groupEntry) {
	list := slices.DeleteFunc(slices.Clone(s.all()), func(x *groupEntry) bool { return x == entry })
	s.entries.Store(&list)
}

func (s *groupSet) serving() (out []*group) {
	for _, entry := range s.all() {
		if g := entry.current().group; g != nil {
			out = append(out, g)
		}
	}
	return out
}

func (s *groupSet) byID() map[ident.UUID]*group {
	out := make(map[ident.UUID]*group)
	for _, g := range s.serving() {
		out[g.path.ID().UUID] = g
	}
	return out
}

// named returns the entry with a name or UUID; nil: there is none.
func (s *groupSet) named(name string) *groupEntry {
	for _, entry := range s.all() {
		if id := entry.current().id; entry.name == name || !id.IsZero() && isUUID(name, id.UUID) {
			return entry
		}
	}
	return nil
}

// fetches reports whether a restore or a failback is to bring the cluster's group with a UUID.
func (s *groupSet) fetches(id string) bool {
	return slices.ContainsFunc(s.all(), func(entry *groupEntry) bool {
		f := entry.record.get()
		return isUUID(id, f.From.UUID) || f.Failback != nil && isUUID(id, f.Failback.UUID)
	})
}

// entry is named for a call from outside.
func (s *groupSet) entry(name string) (*groupEntry, error) {
	if err := s.up(); err != nil {
		return nil, err
	}
	if entry := s.named(name); entry != nil {
		return entry, nil
	}
	return nil, fmt.Errorf("%w: group %q", api.ErrNotFound, name)
}

// find returns a group that serves, by name or UUID.
func (s *groupSet) find(name string) (*group, error) {
	entry, err := s.entry(name)
	if err != nil {
		return nil, err
	}
	return entry.serving()
}

// id finds a group by name or UUID: the gateway's own, or, on a provider, any.
func (s *groupSet) id(ctx context.Context, name string) (ident.GroupID, string, error) {
	if s.proc.hasGateway() {
		g, err := s.find(name)
		if err != nil {
			return ident.GroupID{}, "", err
		}
		return g.path.ID(), g.name, nil
	}
	st, err := s.cluster.calls.Status(ctx, &rpc.StatusRequest{})
	if err != nil {
		return ident.GroupID{}, "", clusterError(err)
	}
	var found []*rpc.GroupStatus
	for _, g := range st.GetGroups() {
		if uuidText(g.GetGroup()) == name { // before names, which any gateway chooses
			found = []*rpc.GroupStatus{g}
			break
		}
		if g.GetName() == name || fullName(g) == name {
			found = append(found, g)
		}
	}
	if len(found) == 0 {
		return ident.GroupID{}, "", fmt.Errorf("%w: group %q", api.ErrNotFound, name)
	}
	if len(found) > 1 {
		return ident.GroupID{}, "", errSeveral(name, found)
	}
	id, err := rpc.ToUUID(found[0].GetGroup())
	return ident.GroupID{UUID: id}, found[0].GetName(), err
}

// errSeveral tells groups of one name apart. A group that was deleted and made again shares GATEWAY/NAME too with the one before it.
func errSeveral(name string, found []*rpc.GroupStatus) error {
	var told []string
	for _, g := range found[:min(len(found), 4)] {
		told = append(told, fmt.Sprintf("%s is %s, volumes: %d", uuidText(g.GetGroup()), fullName(g), len(g.GetVolumes())))
	}
	return api.Advise(fmt.Errorf("%w: %d groups are called %q", api.ErrConflict, len(found), name), "give GATEWAY/NAME, or the group's UUID: %s", strings.Join(told, "; "))
}

// volumes returns all that are served.
func (s *groupSet) volumes() (out []*intercept.Volume) {
	for _, g := range s.serving() {
		out = append(out, g.path.Volumes()...)
	}
	return out
}

// volume returns a volume, by name or UUID, and its group.
func (s *groupSet) volume(name string) (*group, *intercept.Volume, error) {
	if err := s.up(); err != nil {
		return nil, nil, err
	}
	return s.lookUp(name)
}

// lookUp is volume, also before the start is over. Folders that were put back by hand can bring a name twice: then no host gets either.
func (s *groupSet) lookUp(name string) (in *group, found *intercept.Volume, err error) {
	s.lists.RLock()
	defer s.lists.RUnlock()
	err = noVolume(name)
	for _, entry := range s.all() {
		g, closed := entry.serving()
		if closed != nil {
			if entry.home.has(name) {
				err = fmt.Errorf("volume %s: %w", name, closed)
			}
			continue
		}
		switch v := volumeIn(g.path, name); {
		case v != nil && found != nil:
			return nil, nil, api.Advise(fmt.Errorf("%w: groups %s and %s both have a volume %s", api.ErrConflict, in.name, g.name, name),
				"delete one of them by its UUID, %s or %s", found.ID(), v.ID())
		case v != nil:
			in, found = g, v
		}
	}
	if found == nil {
		if c := s.leftBy(name); c != nil {
			err = c.stranded()
		}
		return nil, nil, err
	}
	return in, found, nil
}

// free refuses the name of a volume that a group other than except has, or is about to get.
func (s *groupSet) free(name string, except *groupHome) error {
	s.lists.RLock()
	defer s.lists.RUnlock()
	if c := s.leftBy(name); except == nil && c != nil { // a group that is restored may bring it
		return gate.Op{Kind: gate.UnfinishedMoveOut, Subject: c.Name}.Refusal(c.in.name)
	}
	for _, entry := range s.all() {
		switch g := entry.current().group; {
		case entry.home == except:
		case g == nil && entry.home.has(name), g != nil && volumeIn(g.path, name) != nil:
			return fmt.Errorf("%w: volume %q exists, in group %s", api.ErrConflict, name, entry.name)
		case g != nil:
			if op, running := g.gate.Running(name, gate.Import); running {
				return op.Refusal(g.name)
			}
		}
	}
	return s.unreadable()
}

// namesakes refuses a recovered group that brings a volume whose name another group had first; recovered are those that are opened with
// it. A restore can not always know before: the cluster hides the volumes of a group from a gateway that has not taken it.
func (s *groupSet) namesakes(g *group, recovered []*group) error {
	for _, v := range g.path.Volumes() {
		if g.home.has(v.Name()) {
			continue
		}
		for _, entry := range s.all() {
			other := entry.current().group
			if i := slices.IndexFunc(recovered, func(o *group) bool { return o != nil && o.name == entry.name }); i >= 0 {
				other = recovered[i]
			}
			// The notes of a closed group may still have a volume that has moved here.
			if entry.home.has(v.Name()) && (other == nil && !entry.home.has(v.ID().String()) || other != nil && volumeIn(other.path, v.Name()) != nil) {
				return fmt.Errorf("%w: it has a volume %s, and so has group %s; a gateway has each name once", api.ErrConflict, v.Name(), entry.name)
			}
		}
	}
	return nil
}

// unreadable says why it is not known which names are taken; nil if it is.
func (s *groupSet) unreadable() error {
	for _, entry := range s.all() {
		if entry.unreadable {
			_, err := entry.serving()
			return fmt.Errorf("the names of some volumes are not known: %w", err)
		}
	}
	return nil
}

// pointDevice finds a volume at a point: in the group that has the volume, else in those that had it.
func (s *groupSet) pointDevice(volume, point string) (d *pointDevice, err error) {
	var asked []*groupEntry
	for _, entry := range s.all() {
		if g := entry.current().group; entry.home.has(volume) || g != nil && volumeIn(g.path, volume) != nil {
			asked = slices.Insert(asked, 0, entry)
		} else if entry.home.had(volume) {
			asked = append(asked, entry)
		}
	}
	if len(asked) == 0 { // it was deleted before notes were kept
		asked = append(asked, s.named(api.DefaultGroup))
	}
	for _, entry := range asked {
		g, closed := entry.serving()
		if closed != nil {
			return nil, closed
		}
		if d, err = g.pointDevice(volume, point); !errors.Is(err, api.ErrNotFound) {
			break
		}
	}
	return d, err
}

// blame names the group of an error, where there are several.
func (s *groupSet) blame(group string, err error) error {
	if len(s.all()) == 1 {
		return err
	}
	return fmt.Errorf("group %s: %w", group, err)
}

// health tells of the group that is worst off. The gateway has failed only when all groups with volumes have: who restarts a failed
// gateway would take the others from their hosts.
func (s *groupSet) health() api.Health {
	entries := s.all()
	if len(entries) == 1 {
		return entries[0].health(entries[0].current())
	}
	worst, name, unwell, works := api.Health{State: api.HealthOK}, "", 0, false
	for _, entry := range entries {
		st := entry.current()
		h := entry.health(st)
		works = works || h.State != api.HealthFailed && (st.group == nil || len(st.group.path.Volumes()) > 0)
		if h.State == api.HealthOK || h.State == api.HealthStarting && st.what == "" {
			continue
		}
		if unwell++; unwell == 1 || h.State == api.HealthFailed && worst.State != api.HealthFailed {
			worst, name = h, entry.name
		}
	}
	if unwell == 0 {
		return worst
	}
	if unwell > 1 {
		name += fmt.Sprintf(" (and %d more)", unwell-1)
	}
	if works || worst.State != api.HealthFailed {
		worst.State = api.HealthDegraded
	}
	worst.Reason = "group " + name + ": " + worst.Reason
	return worst
}
