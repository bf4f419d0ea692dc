package vm

import (
	"crypto/rand"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/virt"
	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/target/shell"
)

// sighting is the state in which a VM was last seen. It is empty when the protection begins.
type sighting string

const (
	seenRunning  sighting = "running"
	seenOff      sighting = "off"
	seenMigrated sighting = "migrated"
	seenLeaving  sighting = "leaving"  // running, with a sign that it may be about to migrate
	seenVanished sighting = "vanished" // off, and nothing shows whether it was shut down or has migrated
)

// ending is what the hypervisor knows about the end of a VM's latest run.
type ending int

const (
	endUnknown ending = iota // libvirt forgets the reason when it restarts
	endFailed                // a start or an incoming migration has failed
	endAssumed               // QEMU is gone, which is also the result of an incoming migration that has failed
	endedHere                // the VM was shut down, destroyed or saved on this host
)

// hostPath returns the path of the file that identifies this host. A pair mirrors the state, but
// not this file.
func hostPath(dir string) string { return filepath.Join(dir, "host") }

// hostID returns a random text that differs between the gateways of a pair, or "" if this one has
// not seen the VM.
func (s *Source) hostID() string {
	var id string
	err := durable.ReadJSON(hostPath(s.dir), 1<<10, &id)
	if err != nil {
		return ""
	}
	return id
}

// checkPresence returns an error if a VM that is shut off here has probably left this host, so that
// its images may be outdated or incomplete.
func (s *Source) checkPresence(inv inventory) error {
	written := slices.ContainsFunc(inv.writeMarks(), func(mark string) bool { return !slices.Contains(s.state.WriteMarks, mark) })
	var doubt string
	switch {
	case s.state.Host != "" && s.state.Host != s.hostID():
		doubt = "it was last seen by another gateway"
	case inv.Ending == endedHere:
		return nil
	case s.state.Seen == seenMigrated:
		return errMigrated
	case s.state.Seen == seenLeaving:
		doubt = "it may have been migrating when it was last seen"
	case s.state.Seen == seenRunning && inv.Ending == endFailed:
		doubt = "libvirt knows only that a start or a migration has failed"
	case (s.state.Seen == seenOff || s.state.Seen == seenVanished) && written && inv.Ending != endAssumed:
		doubt = "its images were written, and libvirt knows of no run on this host"
	default:
		return nil
	}

	return fmt.Errorf("the VM does not run here and may be on another host, because %s; its images are not read, and the last recovery point is kept. %s", doubt, s.confirmAdvice(inv))
}

func (s *Source) confirmAdvice(inv inventory) string {
	advice := "If the images are current, stop its protection and protect it again, or start the VM here"
	domain, err := virt.ParseXML(inv.XML)
	if err != nil { // it is not a VM of libvirt
		return advice
	}
	return api.Step(advice, shell.Join("virsh", "-c", s.config.Libvirt, "start", domain.Find("name").Content()))
}

// doubt returns the protect.Result.Doubt of a VM that is shut off.
func (s *Source) doubt(inv inventory) string {
	if s.state.Seen != seenVanished {
		return ""
	}
	return "libvirt was restarted, and no longer knows whether the VM was shut down or has migrated. " + s.confirmAdvice(inv)
}

// next returns the sighting that follows s when the VM is found on this host.
func (s sighting) next(inv inventory) sighting {
	switch {
	case inv.Busy:
		return seenLeaving
	case inv.Running:
		return seenRunning
	case s == seenRunning && inv.Ending == endUnknown, s == seenVanished && inv.Ending != endedHere:
		return seenVanished
	}
	return seenOff
}

// recordLeaving records that the VM may leave this host before the next round.
func (s *Source) recordLeaving() error {
	return s.update(func(st *state) {
		if st.Seen != seenMigrated {
			st.Seen = seenLeaving
		}
	})
}

// recordPresence records that the VM is on this host.
func (s *Source) recordPresence(inv inventory) error {
	host := s.hostID()
	if host == "" {
		host = rand.Text()
		if err := stateFile(s.dir).Write(s.files, s.state); err != nil { // loadState takes a host without a state for a loss
			return err
		}
		if err := (durable.Files{}).ReplaceJSON(hostPath(s.dir), host); err != nil {
			return err
		}
	}

	return s.update(func(st *state) {
		st.Host, st.Seen, st.WriteMarks = host, st.Seen.next(inv), inv.writeMarks()
		if inv.Running && s.config.QMP != "" {
			st.Last = inv.stored()
		}
	})
}

func (inv inventory) writeMarks() (marks []string) {
	for _, d := range inv.Disks {
		if d.WriteMark != "" {
			marks = append(marks, d.WriteMark)
		}
	}
	return marks
}
