package seedservice

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/seed"
	"github.com/weirstor/weir/appliance/transfer/importer"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/vfs/reserve"
	"github.com/weirstor/weir/raftstore"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target"
)

const sweepInterval = 5 * time.Second

// Service implements admin.Seeds.
type Service struct {
	Set *seed.Set

	proc    *daemon.Process
	cluster *cluster.Client
	shared  bool // the node's settings let gateways reference each other's data
}

// New returns a service that has no seeds until Start.
func New(p *daemon.Process, c *cluster.Client) *Service {
	encrypted := p.Config.Encryption.KeyFile != "" || len(p.Config.Encryption.Command) > 0
	shared := !encrypted && raftstore.DedupScope(p.Config.Lending) == raftstore.DedupCluster
	return &Service{
		proc:    p,
		cluster: c,
		shared:  shared,
		Set: seed.NewSet(seed.Options{
			Dir:       filepath.Join(p.Config.Data, daemon.SeedsDir),
			Memory:    max(p.Memory.Imports, p.Memory.Total/8),
			Shared:    shared,
			Encrypted: encrypted,
			Now:       p.Clock.Now,
			Event:     p.Event,
		}),
	}
}

// Start loads the seeds. It precedes the start of the node, so that a first copy that resumes finds
// them.
func (s *Service) Start() {
	s.Set.Load()
	s.proc.Closers.Add("seeds", s.Set.Close)
	s.proc.Closers.Every("removal of seeds", sweepInterval, s.sweep)
}

func (s *Service) sweep(context.Context) {
	if s.Set.Empty() || s.proc.CheckStarted() != nil {
		return
	}

	status, _, _ := s.cluster.Latest() // without a status, seeds still expire
	var volumes []seed.Volume
	for _, g := range status.GetGroups() {
		for _, v := range g.GetVolumes() {
			if id, err := rpc.ToUUID(v.GetVolume()); err == nil {
				volumes = append(volumes, seed.Volume{
					ID:      ident.VolumeID{UUID: id},
					Name:    v.GetName(),
					Partial: v.GetPartial(),
				})
			}
		}
	}

	if err := s.Set.Sweep(volumes); err != nil {
		s.proc.Log.Warn("the files of the seeds cannot be updated", "err", err)
	}
}

// Seeds implements admin.Seeds.
func (s *Service) Seeds(context.Context) ([]api.Seed, error) {
	return s.Set.List(), s.proc.CheckStarted()
}

// DeleteSeed implements admin.Seeds.
func (s *Service) DeleteSeed(_ context.Context, id string) error {
	if err := s.proc.CheckStarted(); err != nil {
		return err
	}
	return s.Set.Delete(id)
}

// AddSeed implements admin.Seeds.
func (s *Service) AddSeed(ctx context.Context, in api.SeedAdd, report func(api.Progress)) (api.Seed, error) {
	if err := s.check(in); err != nil {
		return api.Seed{}, err
	}
	added, err := s.Set.Add(ctx, in, report)
	if errors.Is(err, target.ErrNoSpace) {
		return api.Seed{}, fmt.Errorf("%w: %w", api.ErrConflict, err)
	} else if err != nil {
		return api.Seed{}, adviseAccess(apierr.FromImport(err))
	}
	added.Warning = s.spaceWarning()
	return added, nil
}

func (s *Service) check(in api.SeedAdd) error {
	switch node := s.proc.Role != api.RoleGateway; {
	case s.proc.CheckStarted() != nil:
		return s.proc.CheckStarted()
	case !node && in.Gateway != "":
		return api.Advise(fmt.Errorf("%w: a seed at a gateway serves only its own restores and failbacks", api.ErrInvalid),
			"leave out --gateway, or run the command on a provider node to shorten a first copy")
	case node && s.proc.Config.Lending == config.Off:
		return api.Advise(fmt.Errorf("%w: this node has the setting lending: off, so no gateway could use a seed", api.ErrConflict),
			"set lending to gateway or cluster on all nodes, and restart them")
	case node && !s.shared && in.Gateway == "":
		return api.Advise(fmt.Errorf("%w: this node keeps the data of different gateways apart", api.ErrInvalid), "name the gateway of the machine with --gateway")
	case strings.Contains(in.Source, "://"):
		return nil
	}

	file, _ := importer.Split(in.Source)
	return adviseAccess(s.proc.CheckImage(file))
}

// adviseAccess explains why a service may be unable to open a file that the administrator can see.
func adviseAccess(err error) error {
	switch {
	case errors.Is(err, os.ErrNotExist):
		return api.Advise(err, "check the path; the packaged services may not see /home, /root, /tmp and /var/tmp, so mount the disk below /mnt")
	case errors.Is(err, os.ErrPermission):
		return api.Advise(err, "let the user of the daemon read it; the packaged services run as the user weir, and may not see /home and /root")
	}
	return err
}

// spaceWarning says if the node's store may be too small for the first copies of all seeds. That is
// no error, because the data may compress.
func (s *Service) spaceWarning() string {
	if s.proc.Role == api.RoleGateway || s.proc.Config.S3.URL != "" {
		return ""
	}
	var need int64
	for _, d := range s.Set.List() {
		need += max(0, d.DataBytes-d.UsedBytes)
	}
	if err := reserve.Measure(filepath.Join(s.proc.Config.Data, "provider")).Check("unless it compresses, the data of all seeds", need); err != nil {
		return err.Error()
	}
	return ""
}
