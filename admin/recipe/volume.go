package recipe

import (
	"slices"

	"github.com/weirstor/weir/admin/api"
)

// Volume has the steps of one volume, point or clone for all kinds of host.
type Volume struct {
	Name     string
	Protocol string // the result of [Protocol]; empty means iSCSI
	Steps    []api.AttachRecipe
}

// Protocol returns the protocol that the host of a volume most likely uses. That is the protocol of
// a session of the volume. Without a session, it is NBD if the rules name only addresses or
// certificates, as those of weir volume create --nbd do, and otherwise iSCSI.
func Protocol(volume string, rules api.Access, sessions []api.Session) string {
	if i := slices.IndexFunc(sessions, func(s api.Session) bool { return s.Volume == volume }); i >= 0 {
		return sessions[i].Door
	}

	forISCSI := len(rules.Users) > 0 || len(rules.Initiators) > 0
	namesHosts := len(rules.Hosts) > 0 && !rules.Unconfirmed && !rules.AnyAddress()
	forNBD := namesHosts || len(rules.TLS) > 0
	if forNBD && !forISCSI {
		return api.ProtocolNBD
	}
	return api.ProtocolISCSI
}

// OfServed returns the volumes of groups that the standby site serves, for the task [Replace]. It
// leaves out the groups that have no Steps.
func OfServed(groups ...api.Served) (volumes []Volume) {
	for _, g := range groups {
		for _, v := range OfHostSteps(g.Steps) {
			if i := slices.IndexFunc(g.Volumes, func(s api.ServedVolume) bool { return s.Name == v.Name }); i >= 0 {
				v.Protocol = Protocol(v.Name, g.Volumes[i].Access, nil)
			}
			volumes = append(volumes, v)
		}
	}
	return volumes
}

// OfHostSteps returns the volumes that steps name, such as those of [api.FailbackMachine.Detach]
// for the task [Detach]. The caller sets each Protocol that it knows.
func OfHostSteps(steps []api.HostSteps) (volumes []Volume) {
	for _, s := range steps {
		i := slices.IndexFunc(volumes, func(v Volume) bool { return v.Name == s.Volume })
		if i < 0 {
			i = len(volumes)
			volumes = append(volumes, Volume{Name: s.Volume})
		}

		volumes[i].Steps = append(volumes[i].Steps, api.AttachRecipe{
			ID:     string(kindOf(s.On)),
			On:     s.On,
			Lines:  s.Lines,
			Mount:  s.Mount,
			Detach: s.Detach,
		})
	}
	return volumes
}

// OfFailback returns the volumes that hosts must detach at the standby site, for the task [Detach].
func OfFailback(run api.FailbackRun) (volumes []Volume) {
	for _, m := range run.Machines {
		if m.LeftOut != "" || run.Reason != "" {
			continue
		}
		for _, v := range OfHostSteps(m.Detach) {
			if slices.Contains(m.NBD, v.Name) {
				v.Protocol = api.ProtocolNBD
			}
			volumes = append(volumes, v)
		}
	}
	return volumes
}

// find returns the volume's steps with an ID.
func (v Volume) find(id Kind) (api.AttachRecipe, bool) {
	i := slices.IndexFunc(v.Steps, func(r api.AttachRecipe) bool { return Kind(r.ID) == id })
	if i < 0 {
		return api.AttachRecipe{}, false
	}
	return v.Steps[i], true
}

func (v Volume) has(id Kind) bool {
	_, found := v.find(id)
	return found
}

// Kinds returns the kinds of host for which the volume has steps.
func (v Volume) Kinds() []Kind {
	return slices.DeleteFunc(slices.Clone(Kinds), func(kind Kind) bool { return !v.has(kind) })
}

// usualKind returns Linux over the volume's protocol, or else the first kind that has commands.
func (v Volume) usualKind() Kind {
	preferred := []Kind{LinuxISCSI, LinuxNBD}
	if v.Protocol == api.ProtocolNBD { // if the server requires TLS, the kernel's client has no commands
		preferred = []Kind{LinuxNBD, QEMU}
	}

	for _, kind := range slices.Concat(preferred, Kinds) {
		if steps, _ := v.find(kind); len(steps.Lines) > 0 || len(steps.Detach) > 0 {
			return kind
		}
	}
	return noHost
}

// parts returns the steps that a kind of host runs for the volume, in their order. The last part
// has the commands that format, mount and detach.
func (v Volume) parts(kind Kind) []api.AttachRecipe {
	own, found := v.find(kind)
	if !found {
		return nil
	}

	var before Kind
	libvirtUsesISCSI := kind == Libvirt && !v.has(LibvirtISCSI)
	switch {
	case kind == Multipath:
		before = LinuxISCSI
	case kind == LibvirtISCSI, libvirtUsesISCSI:
		before = libvirtSecret
	default:
		return []api.AttachRecipe{own}
	}

	if first, found := v.find(before); found {
		return []api.AttachRecipe{first, own}
	}
	return []api.AttachRecipe{own}
}
