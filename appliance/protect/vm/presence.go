package vm

import (
	"crypto/rand"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/weirstor/weir/intercept/durable"
)

// sighting is the state in which a VM was last seen. It is empty when the protection begins.
type sighting string

const (
	seenRunning  sighting = "running"
	seenOff      sighting = "off"
	seenMigrated sighting = "migrated"
)

// ending is what the hypervisor knows about the end of a VM's latest run.
type ending int

const (
	endUnknown ending = iota // libvirt forgets the reason when it restarts
	endAssumed               // QEMU is gone, which is also the result of an incoming migration that has failed
	endedHere                // the VM was shut down, destroyed or saved on this host
)

// hostPath returns the path of the file that identifies this host. A pair mirrors the state, but not this file.
func hostPath(dir string) string { return filepath.Join(dir, "host") }

// hostID returns a random text that differs between the gateways of a pair, or "" if this one has not seen the VM.
func (s *Source) hostID() string {
	var id string
	err := durable.ReadJSON(hostPath(s.dir), 1<<10, &id)
	if err != nil {
		return ""
	}
	return id
}

// checkPresence returns an error if a VM that is shut off here may run on another host. Its images would then be outdated, or shared
// with that host, whose writes neither the locks nor the stamps of this host reveal.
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
	case inv.Ending == endUnknown && (s.state.Seen == seenRunning || s.state.Seen == seenOff && written):
		doubt = "libvirt does not know how it ended"
	default:
		return nil
	}
	return fmt.Errorf("the VM does not run here and may be on another host, because %s; its images are not read, and the last recovery point is kept. "+
		"If the images are current, start the VM here, or stop its protection and protect it again", doubt)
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
		st.Host, st.Seen, st.WriteMarks = host, seenOff, inv.writeMarks()
		if inv.Running {
			st.Seen = seenRunning
		}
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
