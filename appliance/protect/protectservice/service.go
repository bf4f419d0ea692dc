package protectservice

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/gateway/gate"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/appliance/protect"
	"github.com/weirstor/weir/intercept/vfs/reserve"
)

// Service implements admin.Protections and protect.Target. It has no state of its own.
type Service struct {
	groups  Groups
	creator GroupCreator

	// BeforeStop ends the work that would start the protection of a machine again. It must be set
	// before the first request.
	BeforeStop func(ctx context.Context, machine string) error
}

var _ protect.Target = (*Service)(nil)

// Groups is the part of group.Set that this package uses.
type Groups interface {
	All() []*group.Entry
	volumeNames
	Entry(name string) (*group.Entry, error)
	Find(name string) (*group.Group, error)
	Up() error
}

// volumeNames guards the names of the volumes of all groups.
type volumeNames interface {
	BeginChange() (end func())
	CheckDiskNameFree(volume, machine string) error
}

// GroupCreator creates empty groups.
type GroupCreator interface {
	CreateGroup(ctx context.Context, in api.GroupCreate) (api.Group, error)
}

// New returns the service for the groups in a set.
func New(groups Groups, creator GroupCreator) *Service {
	return &Service{groups: groups, creator: creator}
}

// Limits of the interval between rounds.
const (
	everyDefault = 30 * time.Second
	everyMin     = 100 * time.Millisecond
	everyMax     = 7 * 24 * time.Hour
)

func notProtected(name string) error {
	return api.Advise(fmt.Errorf("%w: machine %q is not protected by this gateway", api.ErrNotFound, name), "%s",
		api.Step("to list the protected machines", "weir protect list"))
}

// find returns a protected machine whose group is open.
func (s *Service) find(name string) (*machine, error) {
	entry, err := s.groups.Entry(name)
	if errors.Is(err, api.ErrNotFound) {
		return nil, notProtected(name)
	} else if err != nil {
		return nil, err
	}

	g, err := entry.Serving()
	if err != nil {
		return nil, err
	}
	if m := of(g); m.stored.Load() != nil {
		return m, nil
	}
	return nil, notProtected(name)
}

// describeEntry returns the status of a group's machine, or false if the group is an ordinary one.
func describeEntry(entry *group.Entry) (api.Protection, bool) {
	g, closed := entry.Serving()
	if closed == nil {
		if m := of(g); m.stored.Load() != nil {
			out := m.describe()
			seen, _, _ := g.Cluster.LatestOf(g.Path.ID())
			out.VMName = describe.VMNameOfGroup(seen)
			return out, true
		}
		return api.Protection{}, false
	}

	return describeClosed(entry.Name, entry.Home.Dir(), closed)
}

// Protections implements admin.Protections.
func (s *Service) Protections() ([]api.Protection, error) {
	if err := s.groups.Up(); err != nil {
		return nil, err
	}
	var list []api.Protection
	for _, entry := range s.groups.All() {
		if p, ok := describeEntry(entry); ok {
			list = append(list, p)
		}
	}
	return list, nil
}

// Protection implements admin.Protections.
func (s *Service) Protection(name string) (api.Protection, error) {
	entry, err := s.groups.Entry(name)
	if err == nil {
		if p, ok := describeEntry(entry); ok {
			return p, nil
		}
	} else if !errors.Is(err, api.ErrNotFound) {
		return api.Protection{}, err
	}
	return api.Protection{}, notProtected(name)
}

// StartProtection implements admin.Protections.
func (s *Service) StartProtection(ctx context.Context, name string, in api.ProtectionStart) (api.Protection, error) {
	if now, err := s.Protection(name); err == nil && !now.Ended() {
		in.Every = cmp.Or(in.Every, now.Every)
		in.Source = cmp.Or(in.Source, now.Source)
	}

	in.Every, in.Source = cmp.Or(in.Every, everyDefault.Seconds()), clean(in.Source)
	if err := cmp.Or(s.groups.Up(), checkStart(name, in)); err != nil {
		return api.Protection{}, err
	}

	requested := in.LocalCopy
	in, err := s.chooseLocalCopy(name, in)
	if err != nil {
		return api.Protection{}, err
	}

	entry, err := s.groups.Entry(name)
	if errors.Is(err, api.ErrNotFound) {
		entry, err = s.createGroup(ctx, name, in.Allocated)
	}
	if err != nil {
		return api.Protection{}, err
	}
	if entry.Name != name {
		return api.Protection{}, fmt.Errorf("%w: %s is the UUID of group %s, not the name of a machine", api.ErrInvalid, name, entry.Name)
	}

	g, err := entry.Serving()
	if err == nil {
		err = of(g).start(ctx, s.groups, in)
	}
	if err == nil {
		err = recordAutoCopy(g, requested)
	}
	if err != nil {
		return api.Protection{}, err
	}
	return of(g).describe(), nil
}

// createGroup creates the group of a machine, if its data fits.
func (s *Service) createGroup(ctx context.Context, name string, allocated int64) (*group.Entry, error) {
	if all := s.groups.All(); len(all) > 0 { // every gateway has its default group
		if err := checkSpace(reserve.Measure(all[0].Home.Shared.GroupDir(name)), name, allocated); err != nil {
			return nil, err
		}
	}
	if _, err := s.creator.CreateGroup(ctx, api.GroupCreate{Name: name}); err != nil {
		return nil, err
	}
	return s.groups.Entry(name)
}

func checkStart(name string, in api.ProtectionStart) error {
	if err := cmp.Or(config.CheckGroupName(name), config.CheckVolumeName(api.MachineVolume(name, "vda"))); err != nil {
		return fmt.Errorf("%w: %q cannot be the name of a protected machine: %w", api.ErrInvalid, name, err)
	}

	switch {
	case name == api.DefaultGroup:
		return api.Advise(fmt.Errorf("%w: %s is the name of the default group", api.ErrInvalid, name), "protect the machine under another name")
	case !slices.Contains([]string{api.SourceVM, api.SourceServer, api.SourceOther}, in.Kind):
		return api.At("kind", fmt.Errorf("%w: kind %.32q: want vm, server or other", api.ErrInvalid, in.Kind))
	case !slices.Contains([]string{"", api.LocalCopyAuto, api.LocalCopyFull, api.LocalCopyNone}, in.LocalCopy):
		return api.At("local_copy", fmt.Errorf("%w: local copy %.32q: want auto, full or none", api.ErrInvalid, in.LocalCopy))
	case in.LocalCopy == api.LocalCopyNone && in.Kind != api.SourceVM:
		return api.At("local_copy", fmt.Errorf("%w: only a VM on the gateway's host can be protected without a local copy", api.ErrInvalid))
	case in.Every < everyMin.Seconds() || in.Every > everyMax.Seconds():
		return api.At("every_seconds", fmt.Errorf("%w: the interval between rounds must be from %s to 7 days", api.ErrInvalid, everyMin))
	case in.CompareEvery != 0 && (in.CompareEvery < periodMin.Seconds() || in.CompareEvery > periodMax.Seconds()):
		return api.At("compare_every_seconds", fmt.Errorf("%w: the period of the comparison must be from %s to 366 days", api.ErrInvalid, periodMin))
	}

	return nil
}

// SetProtectionStandby implements admin.Protections.
func (s *Service) SetProtectionStandby(name string, in api.ProtectionStandby) (api.Protection, error) {
	m, err := s.find(name)
	if err == nil {
		err = m.setStandby(api.ProtectionStandby{Directory: in.Directory, Node: in.Node})
	}
	if err != nil {
		return api.Protection{}, err
	}
	return m.describe(), nil
}

// PauseProtection implements admin.Protections.
func (s *Service) PauseProtection(ctx context.Context, name string, in api.ProtectionPause) (api.Protection, error) {
	m, err := s.find(name)
	if err == nil {
		err = m.pause(in)
	}
	if err == nil {
		err = m.awaitRelease(ctx)
	}
	if err != nil {
		return api.Protection{}, err
	}
	return m.describe(), nil
}

// StopProtection implements admin.Protections.
func (s *Service) StopProtection(ctx context.Context, name string) (api.Protection, error) {
	if err := s.BeforeStop(ctx, name); err != nil {
		return api.Protection{}, err
	}

	m, err := s.find(name)
	if err == nil && !m.describe().Ended() {
		err = s.stop(ctx, name)
	}
	if err != nil {
		return api.Protection{}, err
	}

	m.awaitRemoval(ctx)
	return m.describe(), nil
}

// stop ends a protection, unless an operation needs it.
func (s *Service) stop(ctx context.Context, name string) error {
	g, err := s.groups.Find(name)
	if err != nil {
		return err
	}
	_, end, err := g.Gate.Begin(ctx, gate.Op{Kind: gate.StopProtection})
	if err != nil {
		return err
	}
	defer end()
	return of(g).stop()
}

// Report implements protect.Target.
func (s *Service) Report(ctx context.Context, name string, in api.ProtectorReport) (api.ProtectorOrders, error) {
	if _, err := s.groups.Entry(name); errors.Is(err, api.ErrNotFound) {
		if in.Seen == api.ProtectionDeleted {
			select {
			case <-ctx.Done():
			case <-time.After(reportWait):
			}
		}
		return api.ProtectorOrders{
			Version: api.ProtectionDeleted,
			Every:   everyDefault.Seconds(),
			Stop:    api.ProtectionDeleted,
		}, nil
	}

	m, err := s.find(name)
	if err != nil {
		return api.ProtectorOrders{}, err
	}
	return s.ordersFor(ctx, m, in)
}

// BeginRound implements protect.Target.
func (s *Service) BeginRound(ctx context.Context, name string, in api.RoundBegin) (api.Round, error) {
	m, err := s.find(name)
	if err != nil {
		return api.Round{}, err
	}
	return m.begin(ctx, s.groups, in)
}

// RoundHashes implements protect.Target.
func (s *Service) RoundHashes(ctx context.Context, at api.RoundDiskName, off, n int64) ([]uint64, error) {
	m, err := s.find(at.Machine)
	if err != nil {
		return nil, err
	}
	return m.hashes(ctx, at, off, n)
}

// LocalHashes implements protect.LocalTarget.
func (s *Service) LocalHashes(ctx context.Context, at api.RoundDiskName, off, n int64) (protect.Hashes, error) {
	m, err := s.find(at.Machine)
	if err != nil {
		return protect.Hashes{}, err
	}
	return m.localHashes(ctx, at, off, n)
}

// WriteRound implements protect.Target.
func (s *Service) WriteRound(_ context.Context, at api.RoundDiskName, p []byte, off int64) error {
	m, err := s.find(at.Machine)
	if err != nil {
		return err
	}
	return m.write(at, p, off)
}

// ZeroRound implements protect.Target.
func (s *Service) ZeroRound(_ context.Context, at api.RoundDiskName, off, n int64) error {
	m, err := s.find(at.Machine)
	if err != nil {
		return err
	}
	return m.zero(at, off, n)
}

// SealRound implements protect.Target.
func (s *Service) SealRound(_ context.Context, name, round string, in api.RoundSeal) (api.SealedRound, error) {
	m, err := s.find(name)
	if err != nil {
		return api.SealedRound{}, err
	}
	return m.seal(round, in)
}

// AbortRound implements protect.Target.
func (s *Service) AbortRound(_ context.Context, name, round string, in api.RoundAbort) error {
	m, err := s.find(name)
	if err != nil {
		return err
	}
	return m.abort(round, in)
}
