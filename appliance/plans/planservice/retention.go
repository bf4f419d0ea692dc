package planservice

import (
	"context"
	"crypto/sha256"
	"errors"
	"os"
	"path/filepath"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
)

// pinNote begins the notes of the pins of runs.
const pinNote = "recovery plan "

func pinID(r *runRecord, m api.RunMachine) ident.UUID {
	sum := sha256.Sum256([]byte(runKey(r.Plan, r.ID) + "/" + m.GroupID))
	return ident.UUID(sum[:len(ident.UUID{})])
}

// pin protects the points of a run from retention, which might delete them before a later step
// starts. The pins of the last passed drill stay. A point that is already gone fails only its own
// machine, later.
func (s *Service) pin(ctx context.Context, r *runRecord) error {
	ctx, cancel := context.WithTimeout(ctx, cluster.LongTimeout)
	defer cancel()

	errs := make([]error, len(r.Machines))
	daemon.InParallel(len(errs), func(i int) {
		m := r.Machines[i]
		info, _, err := s.findPoint(ctx, m)
		if err == nil {
			id := pinID(r, m)
			err = s.cluster.AddPin(ctx, &rpc.Pin{
				Id:    id[:],
				Point: info.GetPoint(),
				Note:  pinNote + r.Plan + ", " + r.Kind + " " + r.ID,
			})
		}

		if err = apierr.FromCluster(err); errors.Is(err, api.ErrUnavailable) {
			errs[i] = err
		}
	})

	return errors.Join(errs...)
}

// tidy releases the pins, and removes the screenshots, that no run needs any more. What it misses
// is removed within an hour.
func (s *Service) tidy(ctx context.Context) { s.tidyAfter(ctx, nil) }

// tidyAfter is tidy for the moment at which the run finished is about to be saved as done. finished
// may be nil.
func (s *Service) tidyAfter(ctx context.Context, finished *runRecord) {
	ctx, cancel := context.WithTimeout(ctx, cluster.ElectionGrace)
	defer cancel()
	if err := s.removeUnneeded(ctx, finished); err != nil {
		s.proc.Log.Warn("pins or screenshots of earlier runs are left over", "err", err)
	}
}

func (s *Service) removeUnneeded(ctx context.Context, finished *runRecord) error {
	// The pins and directories are listed before the runs, so that each one's run is known.
	pins, err := s.cluster.Pins(ctx)
	if err != nil {
		return err
	}

	dirs, _ := os.ReadDir(s.screenshotDir("")) // absent until the first screenshot
	all, err := s.store.all(ctx)
	if err != nil {
		return err
	}

	needed, kept := map[ident.UUID]bool{}, map[string]bool{}
	for _, p := range all {
		passed := p.lastPassed()
		for _, r := range p.runs {
			kept[r.ID] = true
			for _, m := range r.Machines {
				needed[pinID(r, m)] = r == passed || r.unfinished() && (finished == nil || finished.ID != r.ID)
			}
		}
	}

	errs := make([]error, len(pins))
	daemon.InParallel(len(errs), func(i int) {
		pin := pins[i]
		if id, err := rpc.ToUUID(pin.GetId()); err == nil && !needed[id] && strings.HasPrefix(pin.GetNote(), pinNote) && strings.HasPrefix(pin.GetOwner(), "node/") {
			errs[i] = s.cluster.RemovePin(ctx, id)
		}
	})

	for _, dir := range dirs {
		if !kept[dir.Name()] {
			errs = append(errs, os.RemoveAll(filepath.Join(s.screenshotDir(""), dir.Name())))
		}
	}

	return errors.Join(errs...)
}
