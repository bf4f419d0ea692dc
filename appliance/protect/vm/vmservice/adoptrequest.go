package vmservice

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/appliance/protect/vm"
	"github.com/weirstor/weir/raftstore/contact"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/shell"
)

// adoptionWait is how long a request waits for an adoption, so that it can return the cluster's
// refusal.
const adoptionWait = 20 * time.Second

// adoptRequested carries out a request with Adopt, whose settings are valid.
func (s *Service) adoptRequested(ctx context.Context, in api.VMProtect, c vm.Config) (api.VMProtectResult, error) {
	out := api.VMProtectResult{Items: []api.Protection{}}
	if err := s.groups.Up(); err != nil {
		return out, err
	}

	st, err := s.groups.Cluster.Refresh(ctx)
	if err != nil {
		return out, err
	}

	if !in.All {
		p, err := s.adoptOne(ctx, st.GetGroups(), in, adoptionWait)
		return api.VMProtectResult{Items: []api.Protection{p}}, err
	}

	domains, err := vm.Domains(ctx, c.Libvirt)
	if err != nil {
		return out, fmt.Errorf("%w: %w", api.ErrInvalid, err)
	}

	in.All, in.Once = false, false

	for _, d := range domains {
		in.Name = d.Name
		if g := groupOfVM(st.GetGroups(), d.UUID); g.GetGatewayName() != s.proc.CertName || !inUse(g) || g.GetMachine().GetLive() != nil {
			out.Skipped = append(out.Skipped, api.SkippedVM{Name: d.Name, Reason: "the cluster does not expect this gateway to protect it"})
		} else if p, err := s.adoptOne(ctx, st.GetGroups(), in, 0); err != nil {
			out.Skipped = append(out.Skipped, api.SkippedVM{Name: d.Name, Reason: err.Error(), Failed: true})
		} else {
			out.Items = append(out.Items, p)
		}
	}

	return out, nil
}

func (s *Service) adoptOne(ctx context.Context, groups []*rpc.GroupStatus, in api.VMProtect, wait time.Duration) (api.Protection, error) {
	g, err := s.requestedGroup(ctx, groups, in)
	if err != nil {
		return api.Protection{}, err
	}

	a := Adoption{Group: groupID(g), VM: in}
	machine, err := s.requestAdoption(ctx, a)
	if err != nil {
		return api.Protection{}, err
	}

	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()

	p, err := s.Adopt(ctx, a, nil)
	if err == nil || ctx.Err() == nil {
		return p, err
	}

	p = api.Protection{
		Machine:            machine,
		State:              api.ProtectionWaiting,
		Reason:             s.adoptionText(machine),
		StandbyState:       api.StandbyDisksUnknown,
		ProtectionSettings: api.ProtectionSettings{Kind: api.SourceVM, Every: cmp.Or(in.Every, float64(g.GetMachine().GetEveryMs())/1000)},
	}

	if obstacle := s.adoptionObstacle(machine); obstacle != "" {
		p.Warnings = []string{"its adoption is held up: " + obstacle}
	}
	return p, nil
}

// requestedGroup returns the group that a request asks to adopt. It refuses one whose gateway still
// has the VM.
func (s *Service) requestedGroup(ctx context.Context, groups []*rpc.GroupStatus, in api.VMProtect) (*rpc.GroupStatus, error) {
	c, err := s.findVM(ctx, in)
	if err != nil {
		return nil, err
	}

	g := groupOfVM(groups, c.UUID)
	if in.Machine != "" || c.QMP != "" {
		g = describe.FindMachine(groups, cmp.Or(in.Machine, machineName(in.Name)))
	}

	if g == nil {
		return nil, api.Advise(fmt.Errorf("%w: the cluster has no machine for VM %s that this gateway may adopt", api.ErrNotFound, in.Name), "%s",
			api.Step("if the VM has a new UUID, name its machine with --as. To allow the adoption, run on a provider node",
				"weir group grant GATEWAY/GROUP --to "+shell.Word(s.proc.CertName)))
	}

	if err := s.checkWhole(g); err != nil {
		return nil, err
	}

	holder := g.GetGatewayName()
	online := g.GetContact().GetState() == string(contact.Online)
	if holder != s.proc.CertName && online && g.GetMachine().SightingBy(holder).GetState() == rpc.SightingProtected {
		return nil, api.Advise(fmt.Errorf("%w: gateway %s still protects machine %s on its own host", api.ErrConflict, holder, g.GetName()), "%s",
			api.Step("if the VM on this host is the right one, run on "+holder, "weir protect stop "+shell.Word(g.GetName())))
	}

	return g, nil
}
