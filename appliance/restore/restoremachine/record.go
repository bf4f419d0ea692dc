package restoremachine

import (
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/gate"
	"github.com/weirstor/weir/appliance/restore/vmrestore"
	"github.com/weirstor/weir/intercept/durable/recordfile"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/target/shell"
)

// record is a restore that has begun.
type record struct {
	Machine string           `json:"machine"`
	Target  vmrestore.Target `json:"target"`
	Point   ident.Point      `json:"point"`
	Number  uint64           `json:"number"` // of the point
	Salvage bool             `json:"salvage,omitempty"`
	Undo    string           `json:"undo,omitempty"`    // name of the snapshot
	Stamp   string           `json:"stamp"`             // of the images before the restore
	Written bool             `json:"written,omitempty"` // the images were verified, so the guard may be gone

	Start    bool `json:"start,omitempty"`
	Torn     bool `json:"torn,omitempty"`     // the disks may have been half-written before this restore
	Canceled bool `json:"canceled,omitempty"` // nothing was written, and only the mark has yet to be removed
	Resume   bool `json:"resume,omitempty"`   // with Canceled or Written: the restore may have paused the VM
}

// ofServer reports that a rescue system writes the disks. The UUID of the target is then that of
// the group.
func (r record) ofServer() bool { return r.Target.Libvirt == "" }

func (r record) inPlace() bool { return r.Target.CopyOf == "" }

func (r record) end() string { return strconv.FormatUint(uint64(r.Point.End), 10) }

// op returns the restore as an operation of the gate.
func (r record) op() gate.Op {
	op := gate.Op{Kind: gate.RestoreMachine, Subject: r.Target.UUID, Target: r.Target.Name}
	if !r.inPlace() {
		op.Kind = gate.RestoreCopy
	}
	return op
}

// command returns the command that restores the same disks of the same VM to a point.
func (r record) command(point string, flags ...string) string {
	words := []string{"weir", "restore", r.Machine, "--at", point}
	if !r.inPlace() {
		words = append(words, "--as", r.Target.Name)
	}
	for _, disk := range r.Target.Only {
		words = append(words, "--only", disk)
	}
	return shell.Join(append(words, flags...)...)
}

// repetition returns the command that finishes the restore as it was requested.
func (r record) repetition() string {
	var flags []string
	if r.Target.Directory != "" {
		flags = append(flags, "--dir", r.Target.Directory)
	}
	if r.Salvage {
		flags = append(flags, "--salvage")
	}
	if r.Start {
		flags = append(flags, "--start")
	}
	return r.command(r.end(), flags...)
}

// advice lists the ways to end an interrupted restore. finish introduces the first one.
func (r record) advice(finish string) string {
	steps := []string{api.Step(finish, r.repetition())}
	if r.Undo != "" {
		steps = append(steps, api.Step("to return to the state before it", r.command(r.Undo)))
	}
	giveUp := shell.Join("virsh", "--connect", r.Target.Libvirt, "undefine", r.Target.Name, "--keep-nvram")
	return api.Steps(append(steps, api.Step("a restore to any other point also ends it; to give the VM up instead", giveUp))...)
}

func (s *Service) dir() string { return filepath.Join(s.proc.Config.Data, "restores") }

func (s *Service) file(uuid string) recordfile.File {
	return recordfile.File(filepath.Join(s.dir(), uuid+".json"))
}

// recorded returns the UUIDs of the domains that have a record.
func (s *Service) recorded() []string {
	names, _ := s.proc.Files.FS().List(s.dir()) // it exists only after a restore
	for i, name := range names {
		names[i], _, _ = strings.Cut(filepath.Base(name), ".")
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// read returns the record of a domain, or the zero record with an error.
func (s *Service) read(uuid string) (r record, err error) {
	object, err := s.file(uuid).Read()
	if err == nil {
		err = s.file(uuid).Decode(object, &r)
	}
	if err != nil {
		return record{}, err
	}
	return r, nil
}

func (s *Service) store(r record) error {
	s.unfinished.set(r.Target.UUID, r.Point.Group)
	err := s.proc.Files.MkdirAll(s.dir())
	if err == nil {
		err = s.file(r.Target.UUID).Write(s.proc.Files, r)
	}
	if err != nil {
		return fmt.Errorf("recording the restore of machine %s: %w", r.Machine, err)
	}
	return nil
}

func (s *Service) remove(uuid string) {
	defer s.noteEnded(uuid)
	if err := s.file(uuid).Remove(s.proc.Files); err != nil {
		s.proc.Log.Warn("cannot remove the record of a restore", "file", s.file(uuid), "err", err)
	}
}
