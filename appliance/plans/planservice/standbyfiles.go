package planservice

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/appliance/machine/hostconfig"
	"github.com/weirstor/weir/appliance/plans/planrun"
)

// fileTrials remembers the standby files that have passed a trial, so that not every change of a
// plan starts a QEMU.
type fileTrials struct {
	mu     sync.Mutex
	passed map[planrun.StandbyFile]bool
	since  time.Time
}

func (t *fileTrials) forget() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.passed = nil
}

// check tries the files that have not passed recently. Each periodic check of a plan tries them
// all.
func (t *fileTrials) check(ctx context.Context, hypervisors hypervisorChecker, files []planrun.StandbyFile) api.Readiness {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.passed == nil || time.Since(t.since) > checkEvery/2 {
		t.passed, t.since = map[planrun.StandbyFile]bool{}, time.Now()
	}
	files = slices.DeleteFunc(files, func(f planrun.StandbyFile) bool { return t.passed[f] })
	found := hypervisors.CheckFiles(ctx, files)
	for _, f := range files {
		t.passed[f] = len(found.Problems)+len(found.Warnings) == 0
	}
	return found
}

// standbyFiles returns the files of this node that a failover would attach to the machines with the
// given definitions.
func (s *Service) standbyFiles(p *planRecord, definitions map[string]api.MachineDefinition, disks []api.Disk) (files []planrun.StandbyFile) {
	type volumeKey struct{ groupID, name string }
	paths := map[volumeKey][]string{}
	for _, d := range disks {
		if d.Node == s.node() && hostconfig.DiskKind(d.Kind) == hostconfig.File && describe.UsableDisk(d.State) {
			key := volumeKey{d.GroupID, d.Volume}
			paths[key] = append(paths[key], d.Place)
		}
	}

	for _, m := range p.Plan.Machines {
		for _, d := range definitions[m.Group].Disks {
			for _, path := range paths[volumeKey{p.GroupIDs[m.Group], d.Volume}] {
				files = append(files, planrun.StandbyFile{Hypervisor: m.Hypervisor, Path: path, BlockSize: d.BlockSize})
			}
		}
	}

	return files
}
