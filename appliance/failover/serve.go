package failover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/noreturn"
	"github.com/weirstor/weir/appliance/failover/serveorder"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/shell"
)

// gatewayPatience is how long the gateway of a fenced group may stay silent, for example while it
// restarts.
const gatewayPatience = 2 * time.Minute

// servingStage is the state in which a request to serve a group finds it.
type servingStage int

const (
	stageFailover servingStage = iota // its failover has to be begun or finished
	stageMoved                        // a cutover has released its disks
	stageServed                       // the gateway has taken it
)

// serving is one attempt to have a gateway of the standby site serve a group. Its only state is the
// group's live place in the cluster.
type serving struct {
	*failover
	coordinator *Coordinator
	request     batchRequest
	silent      *sync.Map // shared by the batch: its keys are the gateways that have not answered a check

	stage  servingStage
	disks  []*rpc.MachineDisk // none if the gateway copies the group
	result api.Served

	capacity map[string]int // by gateway, as in serveorder.Reply

	cutoverClone string // the clone of an instant cutover that still has the disks open
}

// serve fails the groups over, and gives them to gateways.
func (s *Coordinator) serve(ctx context.Context, b batch, in batchRequest) ([]api.Failover, error) {
	in.Instant = true // every volume needs a disk
	all := make([]*serving, len(b))
	errs := make([]error, len(b))
	var silent sync.Map
	daemon.InParallel(len(b), func(i int) {
		all[i] = &serving{failover: b[i], coordinator: s, request: in, silent: &silent, capacity: map[string]int{}}
		errs[i] = all[i].check(ctx)
		all[i].warnOfPartial()
		all[i].warnOfWrites()
		all[i].reserveMoved() // also if no gateway qualifies yet, so that a later attempt notices any writes
	})

	if err := cmp.Or(cmp.Or(errs...), checkNames(all), checkCapacity(all)); err != nil {
		return nil, err
	}

	var pending batch
	for _, v := range all {
		if v.stage == stageFailover {
			pending = append(pending, v.failover)
		}
	}

	if err := s.checkAndExecute(ctx, pending, in.FailoverGroupsRequest); err != nil {
		if errors.Is(err, api.ErrConflict) && s.servedMeanwhile(ctx, all) {
			return s.serve(ctx, b, in)
		}
		return nil, err
	}

	out := s.results(ctx, b)
	daemon.InParallel(len(all), func(i int) {
		v := all[i]
		out[i].Served = &v.result
		if in.DryRun || in.onlyFence {
			return
		}
		if err := v.handOver(ctx); err != nil {
			errs[i] = fmt.Errorf("group %s is not served yet, and the same command continues: %w", v.result.Home, err)
		}

		out[i].State = api.FailoverDone
		out[i].Clone = nil
		out[i].Lacking, out[i].Exempt = nil, nil
		out[i].Live = new(describe.Place(v.group.GetMachine().GetLive()))
	})

	return out, errors.Join(errs...)
}

// servedMeanwhile reads the groups again, and reports whether a gateway has just carried out the
// order of an interrupted attempt, while the others are still fenced.
func (s *Coordinator) servedMeanwhile(ctx context.Context, all []*serving) (served bool) {
	site, err := readSite(ctx, s.proc, s.cluster, s.clones)
	if err != nil {
		return false
	}

	for _, v := range all {
		if v.stage != stageFailover {
			continue
		}
		if v.load(site) != nil || !v.staysServed() && !describe.FailedOver(v.group) {
			return false
		}
		served = served || v.staysServed()
	}
	return served
}

// handOver gives a group that has left its home to the chosen gateway, and returns when hosts can
// attach its volumes.
func (v *serving) handOver(ctx context.Context) error {
	if err := noreturn.Pass(ctx); err != nil {
		return err
	}

	if v.result.Copied {
		v.disks = nil
	} else if v.stage == stageFailover {
		if err := v.completeDisks(ctx); err != nil {
			return err
		}
	}

	if v.cutoverClone != "" { // only one program may write to the disks
		if err := v.site.clones.DeleteClone(ctx, v.cutoverClone, false); err != nil {
			return err
		}
	}

	if v.stage != stageServed {
		if err := v.assign(ctx); err != nil {
			return err
		}
	}

	if err := v.awaitGateway(ctx); err != nil {
		return fmt.Errorf("%w: gateway %s: %w", api.ErrConflict, v.result.Gateway, err)
	}

	v.result.Steps = hostSteps(v.result.Volumes)
	v.coordinator.served.put(v.group, v.result)
	if v.stage != stageServed {
		v.proc.Event("info", "failover.served", fmt.Sprintf("gateway %s serves and protects group %s", v.result.Gateway, v.result.Home))
	}
	return nil
}

// completeDisks waits until the failover's clone has filled its disks, and deletes it, because only
// one program may write to them.
func (v *serving) completeDisks(ctx context.Context) error {
	v.disks = v.plannedDisks()
	if v.plan.Clone == nil {
		return nil
	}

	err := v.until(ctx, func() (bool, error) {
		switch c := v.plan.Clone; {
		case c == nil:
			return false, v.takenError()
		case c.Filled:
			return true, nil
		case c.Error != "" || c.Total == 0:
			return false, unfilledError(c)
		default:
			v.report(api.Progress{What: "writing the new disks", Done: c.Done, Total: c.Total, Unit: "bytes"})
			return false, nil
		}
	})
	if err != nil {
		return err
	}
	if err := v.deleteClone(ctx, v.plan.Clone.Name); err != nil {
		return err
	}
	if !v.onlyClone {
		return nil
	}
	return v.fitToNewest()
}

// fitToNewest adapts the disks of an earlier point to the volumes of the newest one, from which the
// gateway continues.
func (v *serving) fitToNewest() error {
	unused := v.disks
	dir := v.request.Dir
	if first := unused[0]; dir == "" && first.GetKind() == "raw" {
		dir = filepath.Dir(first.GetPath())
	}

	v.disks = nil

	for _, volume := range v.group.GetVolumes() {
		name := volume.GetName()
		disk := &rpc.MachineDisk{Volume: name, Kind: "raw", Node: v.site.node}
		if i := slices.IndexFunc(unused, func(d *rpc.MachineDisk) bool { return d.GetVolume() == name }); i >= 0 {
			disk = unused[i]
			unused = slices.Delete(unused, i, i+1)
		} else if slices.Contains(v.plan.Lacking, name) {
			return fmt.Errorf("%w: the failover has left out volume %s, and a gateway needs all volumes", api.ErrConflict, name)
		} else {
			path, err := v.defaultPlace(dir, volume, v.plan.Clone.Name)
			if err != nil {
				return err
			}
			disk.Path = path
			v.warn("Volume %s did not exist at that point, or was in its first sync, so it is empty. Its data is in the later recovery points.", name)
		}

		if disk.Kind == "raw" {
			if err := extendFile(disk.Path, volume.GetSize()); err != nil {
				return err
			}
		}

		v.disks = append(v.disks, disk)
	}

	for _, d := range unused {
		v.warn("Volume %s was deleted after that point, and is not served. %s", d.GetVolume(),
			api.Step("To serve it as a new volume, run on "+v.result.Gateway,
				shell.Join("weir", "volume", "create", d.GetVolume(), "--adopt", d.GetPath(), "--group", v.plan.ID)))
	}

	return nil
}

// warnOfPartial names the volumes that the gateway does not get.
func (v *serving) warnOfPartial() {
	if v.stage == stageServed {
		return
	}
	for _, name := range v.partial {
		v.warn("A failover leaves volume %s of %s out, because its first sync is not complete. It stays at its gateway, and a failback there keeps it.",
			name, v.result.Home)
	}
}

func (v *serving) warn(format string, args ...any) {
	v.result.Warnings = append(v.result.Warnings, fmt.Sprintf(format, args...))
}

// extendFile durably creates or enlarges a sparse file.
func extendFile(path string, size int64) error {
	if info, err := os.Stat(path); err == nil && info.Size() >= size {
		return nil
	}
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	err = f.Truncate(size)
	if err == nil {
		err = f.Sync()
	}
	if err := errors.Join(err, f.Close()); err != nil {
		return err
	}

	return vfs.OS{}.SyncDir(filepath.Dir(path))
}

// assign records the gateway and its disks in the group's live place, and lets it take the group.
func (v *serving) assign(ctx context.Context) error {
	g := v.group
	stored, err := v.cluster.ChangeMachine(ctx, v.id, func(m *rpc.MachineRecord) error {
		if was := g.GetMachine().GetLive(); was != nil && was.GetSince() != m.GetLive().GetSince() {
			return v.takenError()
		}

		if m.Live == nil {
			m.Live = v.site.placeOf(v.plan, false, g.GetTerm(), nil)
			m.Live.Cutover = v.stage == stageMoved
		}

		m.Home = &rpc.MachineHome{Gateway: describe.HomeGateway(g), Group: describe.HomeGroup(g)}
		m.Live.Node = v.site.node
		m.Live.Gateway = v.result.Gateway
		m.Live.Disks = v.disks
		return nil
	})
	if err != nil {
		return err
	}

	v.recorded = stored.GetVersion()
	if err := v.awaitRecord(ctx); err != nil {
		return err
	}
	return v.cluster.Grant(ctx, v.id, v.result.Gateway)
}

// awaitGateway orders the gateway to take the group, and follows its progress.
func (v *serving) awaitGateway(ctx context.Context) error {
	live := v.group.GetMachine().GetLive()
	in := serveorder.Request{Action: serveorder.Follow, Group: v.id, Since: live.GetSince()}
	v.disks = live.GetDisks()

	if disks, err := v.provenDisks(); err == nil {
		in.Action = serveorder.Take
		in.Disks = disks
		in.Reserved = v.reservation(v.placeTerm()).Disks
	} else if v.stage != stageServed { // any node can report on a group that is served
		return err
	}

	v.report(api.Progress{What: "waiting for gateway " + v.result.Gateway})

	answered := time.Now()
	return v.until(ctx, func() (bool, error) {
		if now := v.group.GetMachine().GetLive(); now.GetSince() != in.Since || now.GetGateway() != v.result.Gateway {
			return false, v.takenError()
		}
		if v.result.Group != "" {
			return describe.Served(v.group), nil
		}

		switch reply, err := v.cluster.Ask(ctx, v.result.Gateway, in); {
		case err != nil && !errors.Is(err, errNoReply):
			return false, err
		case reply.Served != nil:
			v.result.Group = reply.Served.Group
			v.result.Volumes = reply.Served.Volumes
			v.result.Warnings = append(v.result.Warnings, reply.Served.Warnings...)
		case reply.Progress != nil:
			in.Action = serveorder.Follow
			answered = time.Now()
			v.report(*reply.Progress)
		case time.Since(answered) > gatewayPatience:
			return false, errNoReply
		case errors.Is(err, errNoReply):
			v.report(api.Progress{
				What:    "waiting for gateway " + v.result.Gateway,
				Waiting: "it does not answer; start it, or interrupt this command and repeat it with --gateway and another gateway",
			})
		}

		return false, nil
	})
}
