package hypervisor

import (
	"cmp"
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"time"

	"github.com/digitalocean/go-libvirt"

	"github.com/weirstor/weir/appliance/machine/hostconfig"
	"github.com/weirstor/weir/appliance/machine/virt"
	"github.com/weirstor/weir/target/backoff"
)

// ErrForeign reports that a domain has the name of a run's machine, but was not created by that
// run.
var ErrForeign = errors.New("this run did not create it")

const (
	// defineGrace is how long a definition in progress may delay the return of a cancelled Define.
	defineGrace = 10 * time.Second

	// powerOffTime is how long libvirt waits at most for a QEMU process to end.
	powerOffTime = 45 * time.Second
	powerOffPoll = 200 * time.Millisecond
)

// State is the power state of a machine.
type State int

const (
	Absent  State = iota // no such domain is defined
	Off                  // shut down or crashed
	Paused               // not started yet, or paused by an operator
	Stalled              // paused by a disk error
	Running
)

// Domain is a machine of a run. It need not exist.
type Domain struct {
	h     *Hypervisor
	name  string
	runID string
}

// Domain returns the machine with the name that belongs to a run.
func (h *Hypervisor) Domain(name, runID string) Domain { return Domain{h, name, runID} }

// lookup finds the domain and checks its mark. Later calls address it by its UUID, so they cannot
// reach a replacement.
func (d Domain) lookup(l *libvirt.Libvirt) (libvirt.Domain, error) {
	dom, err := l.DomainLookupByName(d.name)
	if err != nil {
		return dom, err
	}

	text, err := l.DomainGetMetadata(dom, int32(libvirt.DomainMetadataElement), libvirt.OptString{hostconfig.MetadataNamespace}, libvirt.DomainAffectCurrent)
	if err != nil && !virt.HasCode(err, libvirt.ErrNoDomainMetadata) {
		return dom, err
	}

	var mark struct {
		ID string `xml:"id,attr"`
	}

	if xml.Unmarshal([]byte(text), &mark) != nil || mark.ID != d.runID {
		return dom, fmt.Errorf("the hypervisor already has a domain %s, and %w", d.name, ErrForeign)
	}
	return dom, nil
}

func (d Domain) do(ctx context.Context, calls func(*libvirt.Libvirt, libvirt.Domain) error) error {
	return d.h.do(ctx, func(l *libvirt.Libvirt) error {
		dom, err := d.lookup(l)
		if err != nil {
			return err
		}
		return calls(l, dom)
	})
}

func stateOf(l *libvirt.Libvirt, dom libvirt.Domain) (State, error) {
	state, reason, err := l.DomainGetState(dom, 0)
	if err != nil {
		return Absent, err
	}

	switch libvirt.DomainState(state) {
	case libvirt.DomainShutoff, libvirt.DomainCrashed:
		return Off, nil
	case libvirt.DomainPaused:
		if libvirt.DomainPausedReason(reason) == libvirt.DomainPausedIoerror {
			return Stalled, nil
		}
		return Paused, nil
	}

	return Running, nil
}

// State returns the machine's state, or an error that wraps ErrForeign.
func (d Domain) State(ctx context.Context) (state State, err error) {
	err = d.do(ctx, func(l *libvirt.Libvirt, dom libvirt.Domain) error {
		state, err = stateOf(l, dom)
		return err
	})
	if virt.HasCode(err, libvirt.ErrNoDomain) {
		return Absent, nil
	}
	return state, err
}

// Define defines the machine with the name of the domain and the mark of its run, in place of an
// earlier definition by that run. Even a drill's machine is defined, because libvirt does not
// delete the UEFI variables of a transient domain.
func (d Domain) Define(ctx context.Context, m hostconfig.Machine) error {
	m.Name, m.RunID = d.name, d.runID
	if err := ctx.Err(); err != nil {
		return err
	}

	// libvirt completes an abandoned call, possibly after the caller has looked for domains to
	// remove.
	call, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(defineGrace, cancel) })()

	return d.h.do(call, func(l *libvirt.Libvirt) error {
		if earlier, err := d.lookup(l); err == nil {
			m.Definition.UUID = virt.FormatUUID(earlier.UUID)
		} else if !virt.HasCode(err, libvirt.ErrNoDomain) {
			return err
		}
		text, err := m.DomainXML()
		if err == nil {
			_, err = l.DomainDefineXMLFlags(text, 0)
		}
		return err
	})
}

// Create starts the QEMU process of a machine that is off, and leaves the machine paused. It does
// nothing in other states.
func (d Domain) Create(ctx context.Context) error {
	return d.do(ctx, func(l *libvirt.Libvirt, dom libvirt.Domain) error {
		if state, err := stateOf(l, dom); err != nil || state != Off {
			return err
		}
		_, err := l.DomainCreateWithFlags(dom, uint32(libvirt.DomainStartPaused))
		if state, _ := stateOf(l, dom); virt.HasCode(err, libvirt.ErrOperationInvalid) && state > Off {
			return nil // the call of a process that crashed was still in progress
		}
		return err
	})
}

// Unbooted reports whether the machine is paused and has not read from its disks yet.
func (d Domain) Unbooted(ctx context.Context) (unbooted bool, err error) {
	for giveUp := time.Now().Add(powerOffTime); ; {
		var statsErr error
		err = d.do(ctx, func(l *libvirt.Libvirt, dom libvirt.Domain) error {
			if state, err := stateOf(l, dom); err != nil || state != Paused {
				return err
			}
			var requests int64
			requests, _, _, _, _, statsErr = l.DomainBlockStats(dom, "")
			unbooted = statsErr == nil && requests == 0
			return nil
		})
		if virt.HasCode(err, libvirt.ErrNoDomain) {
			return false, nil
		}

		// QEMU does not answer while libvirt completes the PowerOff of a process that has crashed.
		if err != nil || statsErr == nil || time.Now().After(giveUp) {
			return unbooted, cmp.Or(err, statsErr)
		}
		if err := backoff.Sleep(ctx, powerOffPoll); err != nil {
			return false, err
		}
	}
}

// PowerOff ends the machine's QEMU process at once, if it has one.
func (d Domain) PowerOff(ctx context.Context) error { return d.do(ctx, powerOff) }

func powerOff(l *libvirt.Libvirt, dom libvirt.Domain) error {
	if err := l.DomainDestroy(dom); !virt.HasCode(err, libvirt.ErrOperationInvalid) {
		return err
	}
	return nil
}

// Resume lets a paused machine run. It does nothing in other states.
func (d Domain) Resume(ctx context.Context) error {
	return d.do(ctx, func(l *libvirt.Libvirt, dom libvirt.Domain) error {
		if state, err := stateOf(l, dom); err != nil || state != Paused && state != Stalled {
			return err
		}
		err := l.DomainResume(dom)
		if state, _ := stateOf(l, dom); state == Running {
			return nil
		}
		return err
	})
}

// SetAutostart sets whether the machine starts when its host boots.
func (d Domain) SetAutostart(ctx context.Context, on bool) error {
	var flag int32
	if on {
		flag = 1
	}
	return d.do(ctx, func(l *libvirt.Libvirt, dom libvirt.Domain) error { return l.DomainSetAutostart(dom, flag) })
}

// UsesClone reports whether the machine has a disk on the export VOLUME@clone.
func (d Domain) UsesClone(ctx context.Context, clone string) (uses bool, err error) {
	err = d.do(ctx, func(l *libvirt.Libvirt, dom libvirt.Domain) error {
		text, err := l.DomainGetXMLDesc(dom, 0)
		uses = clone != "" && strings.Contains(text, "@"+clone+"'")
		return err
	})
	return uses, err
}

// Remove powers the machine off and deletes its definition and its file of UEFI variables, but not
// its disks. It succeeds without a change if the domain is absent or belongs to somebody else. It
// is only for drills: in a failover, that file is a standby disk.
func (d Domain) Remove(ctx context.Context) error {
	// A start that was in progress can leave a running domain after its definition is deleted, so
	// only its absence counts.
	for {
		err := d.do(ctx, func(l *libvirt.Libvirt, dom libvirt.Domain) error {
			if err := powerOff(l, dom); err != nil {
				return err
			}
			return l.DomainUndefineFlags(dom, libvirt.DomainUndefineNvram|libvirt.DomainUndefineManagedSave|libvirt.DomainUndefineSnapshotsMetadata)
		})
		if virt.HasCode(err, libvirt.ErrNoDomain) || errors.Is(err, ErrForeign) {
			return nil
		} else if err != nil {
			return err
		}
	}
}

// BytesRead returns how much a machine that is not off has read from its disks.
func (d Domain) BytesRead(ctx context.Context) (bytes int64, err error) {
	err = d.do(ctx, func(l *libvirt.Libvirt, dom libvirt.Domain) error {
		_, bytes, _, _, _, err = l.DomainBlockStats(dom, "")
		return err
	})
	return bytes, err
}

type endpointXML struct {
	Address netip.Addr `xml:"address,attr"`
	Port    uint16     `xml:"port,attr"`
}

// Tunnels returns the machine's UDP tunnels by the MAC addresses of their NICs.
func (d Domain) Tunnels(ctx context.Context) (map[string]hostconfig.Tunnel, error) {
	var domain struct {
		Interfaces []struct {
			Type string `xml:"type,attr"`
			MAC  struct {
				Address string `xml:"address,attr"`
			} `xml:"mac"`
			Source struct {
				endpointXML
				Local endpointXML `xml:"local"`
			} `xml:"source"`
		} `xml:"devices>interface"`
	}

	err := d.do(ctx, func(l *libvirt.Libvirt, dom libvirt.Domain) error {
		text, err := l.DomainGetXMLDesc(dom, 0)
		if err != nil {
			return err
		}
		return xml.Unmarshal([]byte(text), &domain)
	})

	tunnels := map[string]hostconfig.Tunnel{}
	for _, i := range domain.Interfaces {
		if i.Type == "udp" {
			tunnels[i.MAC.Address] = hostconfig.Tunnel{
				Local:  netip.AddrPortFrom(i.Source.Local.Address, i.Source.Local.Port),
				Remote: netip.AddrPortFrom(i.Source.Address, i.Source.Port),
			}
		}
	}

	return tunnels, err
}
