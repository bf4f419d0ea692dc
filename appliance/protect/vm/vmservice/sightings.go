package vmservice

import (
	"context"
	"slices"
	"strings"

	"github.com/weirstor/weir/appliance/protect"
	"github.com/weirstor/weir/appliance/protect/vm"
	"github.com/weirstor/weir/replicate/rpc"
)

// rivals returns the gateways, other than the holder and known clones, on whose hosts the machine's
// VM runs or has run.
func rivals(m *rpc.MachineRecord, holder string) (gateways []string) {
	for _, seen := range m.GetSightings() {
		if hasRun(seen) && seen.GetGateway() != holder && !noteOf(seen).Guarded && !isClone(m, holder, seen.GetGateway()) {
			gateways = append(gateways, seen.GetGateway())
		}
	}
	return gateways
}

// isClone reports whether the holder has seen the original run beside the VM that a gateway
// reports.
func isClone(m *rpc.MachineRecord, holder, gateway string) bool {
	since, marked := noteOf(m.SightingBy(holder)).Clones[gateway]
	return marked && hasRun(m.SightingBy(gateway)) && noteOf(m.SightingBy(gateway)).Since == since
}

// hasRun reports whether a sighting is about an unprotected VM that runs or has run.
func hasRun(seen *rpc.Sighting) bool {
	return slices.Contains([]string{rpc.SightingRunning, rpc.SightingPaused, rpc.SightingOff}, seen.GetState())
}

// holderSighting returns what the holder of a machine reports. here must have been observed after m
// was read, so that a VM that has just migrated is not taken for a clone. unsent says that the
// cluster lacks a round.
func holderSighting(m *rpc.MachineRecord, holder string, here vm.RunState, unsent bool) (state string, clones map[string]int64) {
	clones = map[string]int64{}
	for _, seen := range m.GetSightings() {
		if other := seen.GetGateway(); other != holder && hasRun(seen) && !noteOf(seen).Guarded && m.GetLive() == nil && (here.Active() || isClone(m, holder, other)) {
			clones[other] = noteOf(seen).Since
		}
	}

	others := rivals(m, holder)

	// libvirt forgets a migration when it restarts.
	gone := here == vm.Missing || here == vm.Migrated || here == vm.Off && (len(others) > 0 || m.SightingBy(holder).GetState() == rpc.SightingLeft)
	if gone && !unsent && m.GetLive() == nil && m.GetWriter() == nil {
		return rpc.SightingLeft, clones
	}
	return rpc.SightingProtected, clones
}

// visitorSighting returns what a gateway reports that does not hold the machine. was is its present
// sighting.
func visitorSighting(was *rpc.Sighting, here vm.RunState) string {
	switch {
	case here == vm.Running:
		return rpc.SightingRunning
	case here == vm.Paused:
		return rpc.SightingPaused
	case here == vm.InTransit:
		return was.GetState()
	case here == vm.Off && hasRun(was):
		return rpc.SightingOff
	}
	return ""
}

// obstacle returns why a gateway must not adopt the VM on its host without being asked, or "".
func obstacle(m *rpc.MachineRecord, holder, self string, here vm.Presence) string {
	left := m.SightingBy(holder).GetState() == rpc.SightingLeft
	others := slices.DeleteFunc(rivals(m, holder), func(gateway string) bool { return gateway == self })
	switch {
	case isClone(m, holder, self) && !(left && here.Arrived):
		return "it is a clone that has run beside the original at gateway " + holder
	case !here.State.Active():
		return "it does not run here, so its disks may be outdated"
	case !left:
		return "gateway " + holder + " has not handed the machine over yet"
	case len(others) > 0:
		return "a VM with the same UUID has also run at gateway " + others[0]
	}

	return ""
}

// liveVolume returns the volume whose disk or clone at the machine's live place is stored at
// source, or "".
func liveVolume(live *rpc.MachinePlace, source string) string {
	if volume, ok := strings.CutSuffix(source, "@"+live.GetClone()); ok && live.GetClone() != "" {
		return volume[strings.LastIndexAny(volume, "/:")+1:]
	}
	for _, d := range live.GetDisks() {
		if source != "" && (d.GetPath() == source || d.GetKind() == "nbd" && strings.HasSuffix(d.GetPath(), "/"+source)) {
			return d.GetVolume()
		}
	}
	return ""
}

// isLiveCopy reports whether a VM on the host of a gateway uses the disks to which its machine was
// failed over or cut over.
func isLiveCopy(m *rpc.MachineRecord, gateway string, disks []vm.Location) bool {
	return slices.ContainsFunc(disks, func(d vm.Location) bool {
		original := m.GetHome().GetGateway() == gateway && // both sites may use the same path
			slices.ContainsFunc(m.GetHome().GetDisks(), func(h *rpc.MachineDisk) bool { return h.GetPath() == d.Source })
		return !original && liveVolume(m.GetLive(), d.Source) != ""
	})
}

// siteSource refuses to present the images of a VM that is shut off as its present state if the VM
// may have moved.
type siteSource struct {
	*vm.Source
	service *Service
	machine string
	plain   bool // there is no libvirt
}

// Copy implements protect.Source.
func (s siteSource) Copy(ctx context.Context, r *protect.Round) (protect.Result, error) {
	result, err := s.Source.Copy(ctx, r)
	if err != nil || !result.ShutOff {
		return result, err
	}

	if s.plain && r.Last {
		result.Doubt = "without libvirt, Weir cannot know whether the VM was shut down or has migrated. If its images are current, start QEMU, " +
			"with -S to keep the guest from running, and repeat the cutover"
		return result, nil
	}

	g, err := s.service.groups.Find(s.machine)
	if err == nil && r.Last {
		_, err = g.Cluster.Refresh(ctx)
	}
	if err != nil {
		return result, err
	}

	seen, _, _ := g.Cluster.LatestOf(g.Path.ID())
	if others := rivals(seen.GetMachine(), g.Proc.CertName); len(others) > 0 && seen.GetMachine().GetLive() == nil {
		result.Doubt = "the VM is shut off here, and has run at gateway " + others[0] + ". Start it on the host that has its current disks"
	}
	return result, nil
}
