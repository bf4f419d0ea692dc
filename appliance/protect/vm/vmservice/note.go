package vmservice

import (
	"bytes"
	"cmp"
	"compress/flate"
	"encoding/json"
	"io"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/gateway/group/disks"
	"github.com/weirstor/weir/replicate/rpc"
)

// note is the content of a sighting, which docs/dev/formats/vm.md specifies. Another gateway has
// written it, so none of its paths is opened.
type note struct {
	Libvirt  string           `json:"libvirt,omitempty"`
	Since    int64            `json:"since,omitempty"`   // when this gateway first saw the unprotected VM, in Unix nanoseconds
	Clones   map[string]int64 `json:"clones,omitempty"`  // the gateways whose VM has run beside the original, each with its Since
	Guarded  bool             `json:"guarded,omitempty"` // the VM was started despite a site guard, so it never continues the machine
	Settings *settings        `json:"settings,omitempty"`
	Expiries []byte           `json:"expiries,omitempty"` // of the group's snapshots, as compressed JSON
}

// settings accompany a machine to its next gateway.
type settings struct {
	Every        float64                `json:"every_seconds,omitempty"`
	CompareEvery float64                `json:"compare_every_seconds,omitempty"`
	Freeze       bool                   `json:"freeze,omitempty"`
	Exclude      string                 `json:"exclude,omitempty"`
	LocalCopy    string                 `json:"local_copy,omitempty"` // none, or empty to let the next gateway choose by its free space
	Standby      *api.ProtectionStandby `json:"standby,omitempty"`
	Group        group.Portable         `json:"group,omitzero"`
}

const (
	noteMax     = 4 << 10 // the cluster's limit
	expiriesMax = 1 << 20 // bytes, after decompression
)

// noteOf returns the zero note if there is no sighting or its note is malformed.
func noteOf(seen *rpc.Sighting) (n note) {
	if json.Unmarshal(seen.GetNote(), &n) != nil {
		return note{}
	}
	if n.Settings != nil && len(n.Expiries) > 0 {
		var expiries []group.Expiry
		if json.NewDecoder(io.LimitReader(flate.NewReader(bytes.NewReader(n.Expiries)), expiriesMax)).Decode(&expiries) == nil {
			n.Settings.Group.Expiries = expiries
		}
	}
	n.Expiries = nil
	return n
}

// encode leaves out the expiries that do not fit, whose snapshots are then kept until they are
// deleted.
func (n note) encode() []byte {
	var expiries []group.Expiry
	if n.Settings != nil {
		n.Settings = new(*n.Settings)
		expiries, n.Settings.Group.Expiries = n.Settings.Group.Expiries, nil
	}

	for ; ; expiries = expiries[:len(expiries)*9/10] {
		var packed bytes.Buffer
		if len(expiries) > 0 { // nothing can fail with these types and a buffer
			w, _ := flate.NewWriter(&packed, flate.BestCompression)
			_ = json.NewEncoder(w).Encode(expiries)
			_ = w.Close()
		}
		n.Expiries = packed.Bytes()
		if out, _ := json.Marshal(n); len(out) <= noteMax || len(expiries) == 0 {
			return out
		}
	}
}

// localSettings returns the settings of a machine of this gateway, or nil. The caller holds mu.
func (s *Service) localSettings(machine string) *settings {
	g, closed := s.groups.Find(machine)
	p, err := s.protections.Protection(machine)
	if closed != nil || err != nil {
		return nil
	}

	out := &settings{Every: p.Every, CompareEvery: p.CompareEvery, Standby: p.Standby, Group: g.Record.Get().Portable()}
	if p.LocalCopy == api.LocalCopyNone {
		out.LocalCopy = p.LocalCopy
	}

	if r := s.protectors[machine]; r != nil {
		out.Freeze, out.Exclude = r.Freeze, strings.Join(r.Exclude, ",")
	} else if seen, _, _ := s.groups.Cluster.LatestOf(g.Path.ID()); seen != nil {
		was := cmp.Or(noteOf(seen.GetMachine().SightingBy(s.proc.CertName)).Settings, out)
		out.Freeze, out.Exclude = was.Freeze, was.Exclude
	}

	return out
}

// recordedSettings returns the settings that the cluster has for a machine that the gateway self is
// about to continue.
func recordedSettings(g *rpc.GroupStatus, self string) settings {
	m := g.GetMachine()
	home, holder := m.GetHome().GetGateway(), g.GetGatewayName()
	if atHome := noteOf(m.SightingBy(home)).Settings; atHome != nil {
		return *atHome
	}

	atHolder := noteOf(m.SightingBy(holder)).Settings
	if atHolder == nil {
		return settings{Every: float64(m.GetEveryMs()) / 1000}
	}
	if home == self && holder != self { // a gateway of the standby site needs no standby disks, but the home does
		atHolder.Group.Standby = disks.Policy{}
	}
	return *atHolder
}

// inheritedSettings returns the settings with which this gateway continues a machine. The caller
// holds mu.
func (s *Service) inheritedSettings(g *rpc.GroupStatus) settings {
	m := g.GetMachine()
	out := recordedSettings(g, s.proc.CertName)
	if entry := s.entryOf(g); entry != nil && m.GetHome().GetGateway() == s.proc.CertName {
		out = *cmp.Or(s.localSettings(entry.Name), &out)
		out.Group.Expiries = entry.Record.Get().Expiries
	}

	if m.GetLive() != nil { // the machine runs on its standby disks, and the rest was chosen for its home
		out = settings{
			LocalCopy:    out.LocalCopy,
			Every:        out.Every,
			CompareEvery: out.CompareEvery,
			Group:        group.Portable{Objective: out.Group.Objective},
		}
		out.Group.Standby.Mode = api.StandbyNone
	}

	return out
}
