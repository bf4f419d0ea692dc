package failback

import (
	"cmp"
	"slices"

	"github.com/weirstor/weir/admin/api"
)

// Permit is a gateway's own record that one failback may change one of its VMs. It is specified in
// docs/dev/formats/failback.md.
type Permit struct {
	Failback string `json:"failback"`
	Group    string `json:"group"`
	Machine  string `json:"machine"`        // the name of its group
	Name     string `json:"name,omitempty"` // of the machine in the cluster
	Plan     string `json:"plan,omitempty"`
	Role     Role   `json:"role"`
	Domain   Domain `json:"domain"`
	Phase    Phase  `json:"phase"`

	Served  bool     `json:"served,omitempty"` // it is for a group of attached volumes, and has no Domain
	Aliases []string `json:"aliases,omitempty"`

	Unsent api.UnsentWrites `json:"unsent,omitzero"` // at home
	Power  Power            `json:"power,omitzero"`  // at the standby site, before the shutdown
	Last   api.Point        `json:"last,omitzero"`   // at the standby site
}

// Domain is a VM on the gateway's host.
type Domain struct {
	Libvirt string   `json:"libvirt"`
	UUID    string   `json:"uuid"` // 32 hexadecimal digits
	Exclude []string `json:"exclude,omitempty"`
	Dir     string   `json:"dir,omitempty"` // for new images and saved blocks

	// Create means that the host did not have the VM. The other fields are only for that case.
	Create    bool   `json:"create,omitempty"`
	Name      string `json:"name,omitempty"`
	Confirmed string `json:"confirmed,omitempty"` // identifies the resources in its definition that the administrator has seen
	Autostart bool   `json:"autostart,omitempty"`
}

// Power is the state to which a cancellation returns a VM.
type Power struct {
	Running   bool `json:"running,omitempty"`
	Autostart bool `json:"autostart,omitempty"`
}

// Phase says which tasks a Permit allows. It never goes back.
type Phase string

// The phases at home are granted, saved, complete, started and ended. Those at the standby site are
// granted, stopping, sealed and ended.
const (
	granted  Phase = "granted"
	saved    Phase = "saved"    // the images may be overwritten
	complete Phase = "complete" // they equal the last point, and are not written again
	started  Phase = "started"
	stopping Phase = "stopping" // the VM may be off
	sealed   Phase = "sealed"   // it is off, and the cluster has all its writes
	ended    Phase = "ended"
)

// Permits stores the latest Permit of each machine. Its methods are called concurrently.
type Permits interface {
	// Load returns the zero Permit if a group has none.
	Load(group string) (Permit, error)
	// Store returns when the Permit is durable.
	Store(p Permit) error
}

// Open reports whether p still allows a change of its VM.
func (p Permit) Open() bool { return p.Failback != "" && p.Phase != ended }

// Writes reports whether p lets the gateway write images at home, now or later.
func (p Permit) Writes() bool { return p.Role == AtHome && (p.Phase == granted || p.Phase == saved) }

// Scope returns the scope of the failback. For a permit of release 0.4.0, that is always its
// machine.
func (p Permit) Scope() api.FailbackScope {
	if p.Plan != "" {
		return api.FailbackScope{Plan: p.Plan}
	}
	if p.Served {
		group := api.FailbackMachine{Name: cmp.Or(p.Name, p.Machine), Served: true, Aliases: p.Aliases}
		return api.FailbackScope{Machine: group.Title()}
	}
	return api.FailbackScope{Machine: cmp.Or(p.Name, p.Machine)}
}

// Subject returns "machine NAME" for a message, or "group NAME" for attached volumes.
func (p Permit) Subject() string {
	if p.Served {
		return "group " + p.Machine
	}
	return "machine " + p.Machine
}

// In reports whether p belongs to a machine or a plan.
func (p Permit) In(scope api.FailbackScope) bool {
	if scope.Plan != "" {
		return p.Plan == scope.Plan
	}
	return p.Machine == scope.Machine || p.Name == scope.Machine || slices.Contains(p.Aliases, scope.Machine)
}

func (p Permit) covers(o Order) bool {
	return p.Failback != "" && p.Failback == o.Failback && p.Role == o.Role
}
