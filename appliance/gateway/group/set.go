package group

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/gateway/gate"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/appliance/points/pointdev"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
)

// Set finds groups and volumes by the names that users and hosts give. The gateway adds and removes
// entries. At a provider node the set is empty.
type Set struct {
	Proc    *daemon.Process
	Cluster *cluster.Client
	changes sync.Mutex               // serializes changes of the set and of volumes, so that names stay unique
	lists   sync.RWMutex             // held while a volume switches groups, so that a lookup cannot miss it
	entries atomic.Pointer[[]*Entry] // sorted by name; replaced, never changed
}

// NewSet returns an empty set.
func NewSet(p *daemon.Process, c *cluster.Client) *Set {
	return &Set{Proc: p, Cluster: c}
}

// BeginChange waits until no other change of the set or of its volumes is in progress, so that a
// name that is found to be free stays free. The caller must call end. Methods whose names end in
// Locked may only be called in between.
func (s *Set) BeginChange() (end func()) {
	s.changes.Lock()
	return s.changes.Unlock
}

// RegroupVolume moves v to another group. Lookups by name find it in one of the two groups throughout.
func (s *Set) RegroupVolume(ctx context.Context, v *intercept.Volume, to *Group, report func(copied, left int64)) (intercept.RegroupStats, error) {
	return v.Regroup(ctx, to.Path, intercept.RegroupOptions{Lists: &s.lists, Report: report})
}

// Up returns an error at a provider node, and while the system is starting.
func (s *Set) Up() error {
	if !s.Proc.HasGateway() {
		return api.Advise(fmt.Errorf("%w: this is a provider", api.ErrUnsupported), "ask the gateway")
	}
	return s.Proc.CheckStarted()
}

// All returns all entries, sorted by name. The caller must not modify the slice.
func (s *Set) All() []*Entry {
	if list := s.entries.Load(); list != nil {
		return *list
	}
	return nil
}

// AddLocked adds an entry.
func (s *Set) AddLocked(entry *Entry) {
	list := append(slices.Clone(s.All()), entry)
	slices.SortFunc(list, func(a, b *Entry) int { return strings.Compare(a.Name, b.Name) })
	s.entries.Store(&list)
}

// RemoveLocked removes an entry.
func (s *Set) RemoveLocked(entry *Entry) {
	list := slices.DeleteFunc(slices.Clone(s.All()), func(x *Entry) bool { return x == entry })
	s.entries.Store(&list)
}

// Serving returns the open groups, sorted by name.
func (s *Set) Serving() (out []*Group) {
	for _, entry := range s.All() {
		if g := entry.Current().Group; g != nil {
			out = append(out, g)
		}
	}
	return out
}

// ByID returns the open groups by their UUIDs.
func (s *Set) ByID() map[ident.UUID]*Group {
	out := make(map[ident.UUID]*Group)
	for _, g := range s.Serving() {
		out[g.Path.ID().UUID] = g
	}
	return out
}

// Named returns the entry with the given name or UUID, or nil.
func (s *Set) Named(name string) *Entry {
	for _, entry := range s.All() {
		if id := entry.Current().ID; entry.Name == name || !id.IsZero() && isUUID(name, id.UUID) {
			return entry
		}
	}
	return nil
}

// IsRestoring reports whether a restore or a failback is fetching the cluster's group with the
// given UUID.
func (s *Set) IsRestoring(id string) bool {
	return slices.ContainsFunc(s.All(), func(entry *Entry) bool {
		f := entry.Record.Get()
		return isUUID(id, f.From.UUID) || f.Failback != nil && isUUID(id, f.Failback.UUID)
	})
}

// Entry is Named for API calls: it returns an error instead of nil. It also finds a group that this
// gateway serves or has served at the standby site by the name that the group has at its home.
func (s *Set) Entry(name string) (*Entry, error) {
	if err := s.Up(); err != nil {
		return nil, err
	}
	if entry := s.Named(name); entry != nil {
		return entry, nil
	}

	if strings.Contains(name, "/") {
		served := describe.FindServed(s.Cluster.KnownGroups(), name)
		if entry := s.Named(describe.UUID(served.GetGroup())); entry != nil {
			return entry, nil
		}
		if entry := s.outdatedCopy(name); entry != nil {
			return entry, nil
		}
	}

	return nil, fmt.Errorf("%w: group %q", api.ErrNotFound, name)
}

// outdatedCopy returns this gateway's copy of a group that has returned to its home, or nil.
// homeName is GATEWAY/GROUP.
func (s *Set) outdatedCopy(homeName string) *Entry {
	for _, seen := range s.Cluster.KnownGroups() {
		isCopy := hasReturnedHome(seen) && seen.GetGatewayName() != s.Proc.CertName
		if isCopy && describe.HomeName(seen) == homeName {
			return s.Named(describe.UUID(seen.GetGroup()))
		}
	}
	return nil
}

// Find returns the serving group with the given name or UUID, or else that of the machine with the
// name.
func (s *Set) Find(name string) (*Group, error) {
	entry, err := s.Entry(name)
	if errors.Is(err, api.ErrNotFound) {
		seen, _, _ := s.Cluster.Latest()
		if own := s.Named(describe.UUID(describe.FindMachine(seen.GetGroups(), name).GetGroup())); own != nil {
			return own.Serving()
		}
	}
	if err != nil {
		return nil, err
	}
	return entry.Serving()
}

// ID returns the ID and name of a group that is given by name or UUID. A gateway finds its own
// groups, and a provider node finds any.
func (s *Set) ID(ctx context.Context, name string) (ident.GroupID, string, error) {
	if s.Proc.HasGateway() {
		g, err := s.Find(name)
		if err != nil {
			return ident.GroupID{}, "", err
		}
		return g.Path.ID(), g.Name, nil
	}

	// A UUID takes precedence, because a gateway can choose any name.
	if id, err := ident.ParseUUID(name); err == nil {
		st, err := s.Cluster.Calls.Status(ctx, &rpc.StatusRequest{Only: id[:]})
		if err != nil {
			return ident.GroupID{}, "", apierr.FromCluster(err)
		}
		if g := cluster.GroupByID(st, name); g != nil {
			return ident.GroupID{UUID: id}, g.GetName(), nil
		}
	}

	st, err := s.Cluster.Calls.Status(ctx, &rpc.StatusRequest{})
	if err != nil {
		return ident.GroupID{}, "", apierr.FromCluster(err)
	}

	var found []*rpc.GroupStatus
	for _, g := range st.GetGroups() {
		if g.GetName() == name || describe.GroupName(g) == name {
			found = append(found, g)
		}
	}

	if g := describe.FindMachine(st.GetGroups(), name); g != nil && (len(found) != 1 || describe.Retired(found[0])) {
		found = []*rpc.GroupStatus{g}
	}
	if current := slices.DeleteFunc(slices.Clone(found), describe.Retired); len(current) > 0 {
		found = current
	}
	if served := describe.FindServed(st.GetGroups(), name); served != nil && len(found) == 0 {
		found = []*rpc.GroupStatus{served}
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

// errSeveral lists the UUIDs of groups that share a name. A group that was deleted and created
// again even shares GATEWAY/NAME with its predecessor.
func errSeveral(name string, found []*rpc.GroupStatus) error {
	var told []string
	for _, g := range found[:min(len(found), 4)] {
		told = append(told, fmt.Sprintf("%s is %s, volumes: %d", describe.UUID(g.GetGroup()), describe.GroupName(g), len(g.GetVolumes())))
	}
	return api.Advise(fmt.Errorf("%w: %d groups are called %q", api.ErrConflict, len(found), name), "give GATEWAY/NAME, or the group's UUID: %s", strings.Join(told, "; "))
}

// Volumes returns the volumes of all serving groups.
func (s *Set) Volumes() (out []*intercept.Volume) {
	for _, g := range s.Serving() {
		out = append(out, g.Path.Volumes()...)
	}
	return out
}

// Volume returns a volume, by name or UUID, and its group.
func (s *Set) Volume(name string) (*Group, *intercept.Volume, error) {
	if err := s.Up(); err != nil {
		return nil, nil, err
	}
	return s.LookUp(name)
}

// LookUp is like Volume, but also works during the start. Directories that were restored by hand
// can contain the same name twice; then neither volume is returned.
func (s *Set) LookUp(name string) (in *Group, found *intercept.Volume, err error) {
	s.lists.RLock()
	defer s.lists.RUnlock()

	err = NoVolume(name)
	for _, entry := range s.All() {
		g, closed := entry.Serving()
		if closed != nil {
			if entry.Home.Has(name) {
				err = fmt.Errorf("volume %s: %w", name, closed)
			}
			continue
		}

		switch v := VolumeIn(g.Path, name); {
		case v != nil && found != nil && Namesakes(in.Name, g.Name):
			return nil, nil, errNamesakes(name, in.Name, g.Name)
		case v != nil && found != nil:
			return nil, nil, api.Advise(fmt.Errorf("%w: groups %s and %s both have a volume %s", api.ErrConflict, in.Name, g.Name, name),
				"delete one of them by its UUID, %s or %s", found.ID(), v.ID())
		case v != nil:
			in, found = g, v
		}
	}

	if found == nil {
		if c := s.LeftCopyOf(name); c != nil {
			err = c.strandedError()
		}
		return nil, nil, err
	}

	return in, found, nil
}

// CheckNameFree refuses a volume name that a group other than except has, or is about to get.
func (s *Set) CheckNameFree(name string, except *Home) error {
	return s.checkNameFree(name, except != nil, func(e *Entry) bool { return e.Home == except })
}

func (s *Set) checkNameFree(name string, restoring bool, exempt func(*Entry) bool) error {
	s.lists.RLock()
	defer s.lists.RUnlock()

	if c := s.LeftCopyOf(name); !restoring && c != nil { // only a group that is being restored may bring such a name
		return gate.Op{Kind: gate.UnfinishedRegroupOut, Subject: c.Name}.Refusal(c.In.Name)
	}

	for _, entry := range s.All() {
		switch g := entry.Current().Group; {
		case exempt(entry):
		case g == nil && entry.Home.Has(name), g != nil && VolumeIn(g.Path, name) != nil:
			return fmt.Errorf("%w: volume %q exists, in group %s", api.ErrConflict, name, entry.Name)
		case g != nil:
			if op, running := g.Gate.Running(name, gate.Import); running {
				return op.Refusal(g.Name)
			}
		}
	}

	return s.CheckRecordsReadable()
}

// CheckDuplicateNames refuses a recovered group that has a volume whose name another group had
// first. recovered are the groups that are being opened with it. A restore cannot always check this
// in advance, because the cluster hides a group's volumes from a gateway that has not taken it
// over.
func (s *Set) CheckDuplicateNames(g *Group, recovered []*Group) error {
	for _, v := range g.Path.Volumes() {
		if g.Home.Has(v.Name()) {
			continue
		}

		for _, entry := range s.All() {
			if Namesakes(entry.Name, g.Name) {
				continue
			}
			other := entry.Current().Group
			if i := slices.IndexFunc(recovered, func(o *Group) bool { return o != nil && o.Name == entry.Name }); i >= 0 {
				other = recovered[i]
			}
			// The record of a closed group may still list a volume that has moved here.
			if entry.Home.Has(v.Name()) && (other == nil && !entry.Home.Has(v.ID().String()) || other != nil && VolumeIn(other.Path, v.Name()) != nil) {
				return fmt.Errorf("%w: it has a volume %s, and so has group %s; volume names must be unique on a gateway", api.ErrConflict, v.Name(), entry.Name)
			}
		}
	}

	return nil
}

// CheckRecordsReadable returns an error if a group's record is unreadable, so that it is unknown
// which volume names are taken.
func (s *Set) CheckRecordsReadable() error {
	for _, entry := range s.All() {
		if entry.Unreadable {
			_, err := entry.Serving()
			return fmt.Errorf("the names of some volumes are not known: %w", err)
		}
	}
	return nil
}

// PointDevice finds a volume at a point. It searches the group that has the volume first, and then
// the groups that once had it.
func (s *Set) PointDevice(volume, point string) (d *pointdev.Device, err error) {
	var asked []*Entry
	for _, entry := range s.All() {
		if g := entry.Current().Group; entry.Home.Has(volume) || g != nil && VolumeIn(g.Path, volume) != nil {
			asked = slices.Insert(asked, 0, entry)
		} else if entry.Home.Had(volume) {
			asked = append(asked, entry)
		}
	}

	if len(asked) > 1 && Namesakes(asked[0].Name, asked[1].Name) {
		return nil, errNamesakes(volume, asked[0].Name, asked[1].Name)
	}
	if len(asked) == 0 { // the volume was deleted before records listed volumes
		asked = append(asked, s.Named(api.DefaultGroup))
	}

	for _, entry := range asked {
		g, closed := entry.Serving()
		if closed != nil {
			return nil, closed
		}
		if d, err = g.PointDevice(volume, point); !errors.Is(err, api.ErrNotFound) {
			break
		}
	}

	return d, err
}

// WrapError prefixes err with the group's name if the gateway has several groups.
func (s *Set) WrapError(group string, err error) error {
	if len(s.All()) == 1 {
		return err
	}
	return fmt.Errorf("group %s: %w", group, err)
}

// Health returns the health of the group in the worst state. The gateway counts as failed only if
// all groups with volumes have failed, because restarting it would interrupt the working groups.
func (s *Set) Health() api.Health {
	entries := s.All()
	if len(entries) == 1 {
		return entries[0].health(entries[0].Current())
	}

	worst, name, unwell, works := api.Health{State: api.HealthOK}, "", 0, false
	for _, entry := range entries {
		st := entry.Current()
		h := entry.health(st)
		works = works || h.State != api.HealthFailed && (st.Group == nil || len(st.Group.Path.Volumes()) > 0)
		if h.State == api.HealthOK || h.State == api.HealthStarting && st.what == "" {
			continue
		}
		if unwell++; unwell == 1 || h.State == api.HealthFailed && worst.State != api.HealthFailed {
			worst, name = h, entry.Name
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

// VolumeAt returns the volume that uses the local path of d as its own image, as it does after a
// return from a cutover. It returns "" if there is none.
func (s *Set) VolumeAt(d config.Disk) string {
	if s.Proc.Role != api.RoleAll || d.Kind == "nbd" {
		return ""
	}

	there, err := os.Stat(d.Place)
	if err != nil {
		return ""
	}

	for _, v := range s.Volumes() {
		if own, err := os.Stat(v.Image()); err == nil && os.SameFile(own, there) {
			return v.Name()
		}
	}

	return ""
}

// PointDevice finds a point by its name or end, and a volume in it by the name that the volume had
// at that point.
func (g *Group) PointDevice(volume, point string) (*pointdev.Device, error) {
	ctx, cancel := context.WithTimeout(context.Background(), cluster.CallTimeout)
	defer cancel()
	calls := g.Cluster.Calls
	id := g.Path.ID()
	info, err := cluster.FindPoint(ctx, calls, id.UUID[:], point)
	if err != nil {
		return nil, err
	}
	return pointdev.At(calls, info, volume, point)
}

// ApplyModes applies the stored mode of every group again. A certificate renewal changes how long
// synchronous flushes may wait.
func (s *Set) ApplyModes() {
	for _, g := range s.Serving() {
		g.Settings.ApplyMode()
	}
}
