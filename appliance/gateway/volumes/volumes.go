package volumes

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/forecast"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/gateway/gate"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/transfer/importer"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/vfs/reserve"
)

// Service creates, imports, resizes and deletes volumes in any group, and stores their settings. It
// makes changes under Set.BeginChange, so that names stay unique.
type Service struct {
	proc     *daemon.Process
	groups   Groups
	imports  *importer.Budget
	traffic  trafficLog
	activity activityLog
}

// Groups is the part of group.Set that this package uses.
type Groups interface {
	BeginChange() (end func())
	CheckNameFree(name string, except *group.Home) error
	DetachOrphanedDisks(ctx context.Context, g *group.Group) error
	Find(name string) (*group.Group, error)
	All() []*group.Entry
	Up() error
	Serving() []*group.Group
	Volume(name string) (*group.Group, *intercept.Volume, error)
}

// New returns the service for the volumes of all groups in a set.
func New(p *daemon.Process, groups Groups) *Service {
	return &Service{proc: p, groups: groups, imports: importer.NewBudget(p.Memory.Imports)}
}

// CreateVolume implements admin.Volumes.
func (s *Service) CreateVolume(ctx context.Context, in api.VolumeCreate) (api.Volume, error) {
	admitted, err := s.proc.BeginUnmirrored(daemon.Adoption, in.Adopt != "")
	if err != nil {
		return api.Volume{}, api.At("adopt", err)
	}
	defer admitted()
	defer s.groups.BeginChange()()

	g, err := s.groups.Find(cmp.Or(in.Group, api.DefaultGroup))
	if errors.Is(err, api.ErrNotFound) {
		err = api.At("group", err)
	}
	if err != nil {
		return api.Volume{}, err
	}
	if err := config.CheckVolumeName(in.Name); err != nil {
		return api.Volume{}, api.At("name", fmt.Errorf("%w: %w", api.ErrInvalid, err))
	}
	if err := s.proc.CheckImage(in.Adopt); err != nil {
		return api.Volume{}, err
	}
	if err := s.groups.CheckNameFree(in.Name, nil); err != nil {
		return api.Volume{}, api.At("name", err)
	}

	_, end, err := g.Gate.Begin(ctx, gate.Op{Kind: gate.CreateVolume, Subject: in.Name})
	if err != nil {
		return api.Volume{}, err
	}
	defer end()

	var sectors importer.Sectors
	if in.Adopt != "" {
		if sectors, err = importer.SectorsAt(in.Adopt); err != nil {
			return api.Volume{}, s.importError(err)
		}
		in.BlockSize = cmp.Or(in.BlockSize, sectors.Size())
	}

	spec := intercept.VolumeSpec{Name: in.Name, Size: in.Size, BlockSize: in.BlockSize, Adopt: in.Adopt}
	secret, err := storeFirstRules(ctx, g, &spec, in.Access)
	if err != nil {
		return api.Volume{}, err
	}

	v, err := g.Path.CreateVolume(spec)
	if err != nil {
		return api.Volume{}, apierr.FromVolume(err)
	}

	g.RecordVolumes()
	if in.Adopt != "" {
		g.Event("info", "volume.adopted", fmt.Sprintf("volume %s is %s from now on; its first sync has started", in.Name, in.Adopt))
		reportSectorSize(g, v, sectors)
	}

	g.Event("info", "volume.created", fmt.Sprintf("volume %s of %s was created", in.Name, config.Size(v.Size())))
	out := g.Describe(v)
	out.CHAPSecret = secret
	out.Notes = closedNote(g, v)
	out.Warning = warnIfUnchecked(g, in.Name, in.Adopt)

	if in.Adopt != "" {
		out.Notes = append(out.Notes, s.reportOutageSpace(g))
	}
	return out, nil
}

// reportOutageSpace says how much free space the adopted disks need, and publishes a warning if the
// gateway has less.
func (s *Service) reportOutageSpace(g *group.Group) string {
	space := reserve.Measure(g.Home.Dir())
	text, action := forecast.Outage(api.Space{
		Path:        s.proc.Config.Data,
		FreeBytes:   uint64(space.Free),
		OutageBytes: uint64(g.Shared.OutageBytes(s.groups.Serving())),
	})
	if action == "" {
		return text
	}

	text += "; " + action
	g.Event("warning", "volume.space", text)
	return text
}

// ResizeVolume implements admin.Volumes.
func (s *Service) ResizeVolume(ctx context.Context, name string, size int64) (api.Volume, error) {
	defer s.groups.BeginChange()()
	g, v, err := s.groups.Volume(name)
	if err != nil {
		return api.Volume{}, err
	}

	_, end, err := g.Gate.Begin(ctx, gate.Op{Kind: gate.ChangeVolume, Subject: v.Name()})
	if err != nil {
		return api.Volume{}, err
	}
	defer end()

	if err := g.CheckOrdinary("have a volume resized; grow the machine's disk instead"); err != nil {
		return api.Volume{}, err
	}

	before := v.Size()
	if size < before {
		return api.Volume{}, api.At("size", fmt.Errorf("%w: volume %s has %s, and can only grow", api.ErrInvalid, v.Name(), config.Size(before)))
	}
	if err := v.Resize(size); err != nil {
		return api.Volume{}, apierr.FromVolume(err)
	}

	if size > before {
		g.Event("info", "volume.resized", fmt.Sprintf("volume %s was grown to %s", name, config.Size(size)))
	}
	return g.Describe(v), nil
}

// reportSectorSize publishes the sector size of an imported or adopted volume if it is not 512
// bytes, and warns if it does not match the content.
func reportSectorSize(g *group.Group, v *intercept.Volume, of importer.Sectors) {
	switch has := v.BlockSize(); {
	case of.Size() != has:
		g.Event("warning", "volume.sectors", fmt.Sprintf("volume %s has sectors of %d bytes, but its content was written for %d, so hosts will not find its partitions; create it again without --block-size", v.Name(), has, of.Size()))
	case has != 512:
		g.Event("info", "volume.sectors", fmt.Sprintf("volume %s has sectors of %d bytes, like its source", v.Name(), has))
	}
}
