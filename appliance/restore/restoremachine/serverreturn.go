package restoremachine

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/shell"
)

// absentServer holds the facts that decide whether a restore may bring a physical server back from
// the standby site.
type absentServer struct {
	name, place  string
	group        string // its name at the gateway that has it
	protector    string // the gateway at the standby site that has its group, or ""
	hostLost     bool   // that gateway is down
	copyRuns     bool
	copySent     bool // the copy is off, and the cluster has all its writes
	unreadable   bool // the provider cannot read its newest point
	originalRuns bool // its agent calls
}

// isAbsentServer reports whether a group is that of a physical server which was failed over or cut
// over.
func isAbsentServer(g *rpc.GroupStatus) bool {
	return g.GetMachine().GetKind() == api.SourceServer && g.GetMachine().GetLive() != nil
}

// absentServerOf collects the facts as the gateway self sees them.
func absentServerOf(st *rpc.StatusReply, g *rpc.GroupStatus, self string) absentServer {
	m := g.GetMachine()
	a := absentServer{
		name:         m.GetName(),
		group:        g.GetName(),
		place:        describe.Place(m.GetLive()).Text(),
		copyRuns:     m.GetLive().GetRunning(),
		originalRuns: m.SightingBy(self).GetState() == rpc.SightingRunning,
		unreadable:   describe.Unreadable(g) > 0,
	}

	switch holder := g.GetGatewayName(); {
	case describe.HasLeft(g):
	case holder == self: // an earlier attempt or an operator has fetched the group
		a.originalRuns = false // the report is not updated any more
		a.copySent = slices.ContainsFunc(m.GetSightings(), func(seen *rpc.Sighting) bool { return seen.GetState() == rpc.SightingLeft })
	default:
		a.protector = holder
		a.hostLost = describe.GatewayIsDown(st, holder)
		a.copySent = !a.hostLost && m.SightingBy(holder).GetState() == rpc.SightingLeft
	}

	return a
}

// check returns why the server cannot return yet. acceptLoss gives up the writes of the copy that
// are in no recovery point.
func (a absentServer) check(acceptLoss bool) error {
	refuse := func(why string, steps ...string) error {
		return api.WithAdvice(fmt.Errorf("%w: machine %s was not restored, because %s", api.ErrConflict, a.name, why), api.Steps(steps...))
	}

	const giveUp = "to return without the writes that are in no recovery point, add --no-undo"
	switch {
	case a.copyRuns && !a.hostLost:
		return refuse("its copy is running at "+a.place, "shut the copy down, and repeat the command")
	case a.originalRuns:
		return refuse("the original server is running with its outdated disks", "boot it into a rescue system, and repeat the command after 30 seconds")
	case a.unreadable && !acceptLoss:
		return refuse("the provider cannot read the newest writes of its copy", api.Step("to see why, run on a provider node", "weir status"), giveUp)
	case a.copySent || acceptLoss:
		return nil
	case a.protector == "":
		return refuse("no gateway protects its copy at "+a.place,
			api.Step("to keep what the copy has written, run on the gateway of its host", api.Elsewhere{Machine: a.name}.Command()), giveUp)
	case a.hostLost:
		return refuse("gateway "+a.protector+", which protects its copy, is unreachable", "start that gateway, or make sure that the copy is off", giveUp)
	}

	return refuse("gateway "+a.protector+" has not yet sent the last writes of its copy",
		api.Step("repeat the command in a moment; to see the progress, run on "+a.protector, "weir protect show "+shell.Word(a.group)), giveUp)
}

// checkReturn is the counterpart of checkHere for an absent server.
func (m machine) checkReturn(acceptLoss bool) error {
	if err := describe.CheckNotRetired(m.seen); err != nil {
		return err
	}
	st, _, _ := m.cluster.Latest()
	return absentServerOf(st, m.seen, m.proc.CertName).check(acceptLoss)
}

// returnNotes returns what an operator must know before an absent server is restored.
func (m machine) returnNotes() (notes []string) {
	if m.info.GetNumber() < m.seen.GetNumber() {
		notes = append(notes, "this point is not the newest one, which is of "+api.TimeText(time.Unix(0, m.seen.GetHeadTime()))+
			"; for all that the copy has written, use --at latest")
	}
	if record := m.seen.GetMachine(); record.GetLive().GetCutover() || m.status.Kind == "" || !m.status.Leftovers {
		notes = append(notes, api.Step("if its agent does not connect after the boot, get a new command for it with", "weir protect enroll "+shell.Word(m.name)))
	}
	return notes
}

// bringHome takes an absent server back, and looks it up again. The copy may have been started
// while the group was fetched.
func (s *Service) bringHome(ctx context.Context, m machine, in api.MachineRestore, report func(api.Progress)) (machine, error) {
	if err := s.vms.FetchServer(ctx, m.seen, in.NoUndo, report); err != nil {
		return m, err
	}
	m, err := s.find(ctx, m.name, in.Point, in.Digest)
	if err == nil {
		err = m.checkReturn(in.NoUndo)
	}
	if err == nil {
		err = s.vms.ResumeServer(ctx, m.name, m.seen)
	}
	return m, err
}
