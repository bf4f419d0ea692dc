package meta

import (
	"slices"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
)

// Limits on the machine definitions of one group.
const (
	MaxMachineBytes    = 32 << 10
	MaxMachineVersions = 256
)

// machineVersion is the machine definition of the points from one number up to the next version.
// The State does not read it.
type machineVersion struct {
	from       uint64
	definition string
}

func (v *machineVersion) code(c *coder) {
	c.uvarint(&v.from)
	c.text(&v.definition, MaxMachineBytes)
}

// SetMachine sets the machine definition of the points that a group commits from now on. It cannot
// change that of an existing point. The command is idempotent.
type SetMachine struct {
	Group      ident.GroupID
	Term       uint64
	Definition string
}

func (*SetMachine) Kind() Kind { return KindSetMachine }

func (m *SetMachine) code(c *coder) {
	c.fixed(m.Group.UUID[:])
	c.uvarint(&m.Term)
	c.text(&m.Definition, MaxMachineBytes)
}

func (m *SetMachine) apply(s *State, _ uint64) Result {
	if err := s.CheckTerm(m.Group, m.Term); err != nil {
		return Result{Err: err}
	}

	g := s.groups[m.Group]
	if g.machineAt(g.numbers+1) == m.Definition {
		return Result{}
	}

	versions := g.machinesInUse()
	if len(versions) >= MaxMachineVersions {
		return refuse(rpc.ErrInUse, "the points of group %s already have %d different machine definitions; delete old snapshots", g.name, MaxMachineVersions)
	}

	g.machines = append(versions, machineVersion{g.numbers + 1, m.Definition})
	s.metadataVersion++
	return Result{}
}

// machinesInUse returns a new list of the versions that apply to an existing point.
func (g *group) machinesInUse() (used []machineVersion) {
	for i, v := range g.machines {
		if p, ok := g.tree.LookupAt(g.from(v.from)); ok && (i == len(g.machines)-1 || p.number() < g.machines[i+1].from) {
			used = append(used, v)
		}
	}
	return used
}

func (g *group) machineAt(number uint64) string {
	for _, v := range slices.Backward(g.machines) {
		if v.from <= number {
			return v.definition
		}
	}
	return ""
}

// MachineAt returns the machine definition of a group's point with the given number, or of its
// newest point if number is 0. The result is empty if the point has no definition. A point that is
// not kept gives ErrUnknown, unless number is 0.
func (s *State) MachineAt(id ident.GroupID, number uint64) (string, error) {
	g, err := s.group(id)
	if err != nil {
		return "", err
	}
	if number == 0 {
		return g.machineAt(g.Head().Number), nil
	}
	if p, ok := g.tree.LookupAt(g.from(number)); !ok || p.number() != number || p.hidden {
		return "", refuse(rpc.ErrUnknown, "point number %d of group %s", number, g.name).Err
	}
	return g.machineAt(number), nil
}

// NewMachine returns the machine definition of a point that was just committed, or that has not
// been released yet.
func (s *State) NewMachine(id ident.GroupID, number uint64) string {
	if g := s.groups[id]; g != nil {
		return g.machineAt(number)
	}
	return ""
}

// machinesWith returns the versions with which an inserted point has the given definition. Its
// version may have been dropped while no point used it.
func (g *group) machinesWith(number uint64, definition string) []machineVersion {
	if g.machineAt(number) == definition {
		return g.machines
	}

	var earlier, later []machineVersion
	for _, v := range g.machines {
		if v.from < number {
			earlier = append(earlier, v)
		} else if v.from > number+1 {
			later = append(later, v)
		}
	}

	return slices.Concat(earlier, []machineVersion{{number, definition}, {number + 1, g.machineAt(number + 1)}}, later)
}

func (g *group) writeMachines(e *recordWriter) {
	for _, v := range g.machines {
		e.record(recordMachine, v.code)
	}
}

// machine reads one of the records that writeMachines wrote.
func (b *builder) machine(c *coder) {
	var v machineVersion
	v.code(c)
	if b.g == nil || len(b.g.machines) >= MaxMachineVersions {
		c.fail("a machine definition outside a group, or too many")
		return
	}
	b.g.machines = append(b.g.machines, v)
}
