package vmservice

import (
	"fmt"
	"maps"
	"path/filepath"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/protect/vm"
	"github.com/weirstor/weir/intercept/durable/recordfile"
)

// record is the stored request to protect a VM.
type record struct {
	Identity string `json:"identity"`
	vm.Config
	AwaitsRestore bool `json:"awaits_restore,omitempty"` // see Service.TakeOver
}

// hostRecord holds the decisions that outlive the protection of a single VM.
type hostRecord struct {
	// Rules holds the standing requests for all VMs, by the URI of their libvirt daemon.
	Rules map[string]api.VMProtect `json:"rules,omitempty"`
	// Machines names the latest machine of every VM that was ever protected, by UUID. No rule
	// applies to these VMs, so that a rule cannot undo a stop, a cutover or the deletion of a
	// group.
	Machines map[string]string `json:"machines,omitempty"`
	// Daemons holds the libvirt daemons that requests have named, by URI. They are watched for VMs
	// that arrive from other hosts.
	Daemons map[string]scratch `json:"daemons,omitempty"`
	// Guards holds the site guards, by the UUID of their VM.
	Guards map[string]guard `json:"guards,omitempty"`
	// Retired holds the UUIDs of the VMs whose latest machine was retired. Only a request that
	// names such a VM protects it again.
	Retired map[string]bool `json:"retired,omitempty"`
}

// scratch holds the settings of a request that apply only to this host.
type scratch struct {
	Dir   string `json:"scratch,omitempty"`
	Limit int64  `json:"scratch_limit,omitempty"`
}

// stored lists the types of this package's records.
type stored interface {
	record | hostRecord | adoption | guard
}

const (
	recordName     = "vm.json"
	hostRecordName = "vms.json"
	adoptionName   = "adoption.json"
	guardName      = "guard.json"
)

func (s *Service) dir(machine string) string {
	return filepath.Join(s.proc.Config.Data, "vms", machine)
}

func (s *Service) file(machine, name string) recordfile.File {
	return recordfile.File(filepath.Join(s.dir(machine), name))
}

func (s *Service) hostFile() recordfile.File {
	return recordfile.File(filepath.Join(s.proc.Config.Data, hostRecordName))
}

// load reads a record, and repairs a damaged copy. With an error, it returns the zero record.
func load[R stored](s *Service, file recordfile.File) (R, error) {
	var r, zero R
	object, err := file.Load(s.proc.Files, func(text string) { s.proc.Event("warning", "gateway.repaired", text) })
	if err == nil {
		err = file.Decode(object, &r)
	}
	if err != nil {
		return zero, err
	}
	return r, nil
}

// store writes a record of a machine durably.
func store[R stored](s *Service, machine, name string, r R) error {
	err := s.proc.Files.MkdirAll(s.dir(machine))
	if err == nil {
		err = s.file(machine, name).Write(s.proc.Files, r)
	}
	if err != nil {
		return fmt.Errorf("storing the settings of VM %s: %w", machine, err)
	}
	return nil
}

// changeHost changes the host's record durably. The caller holds mu.
func (s *Service) changeHost(change func(hostRecord)) error {
	next := hostRecord{
		Rules:    map[string]api.VMProtect{},
		Machines: map[string]string{},
		Daemons:  map[string]scratch{},
		Guards:   map[string]guard{},
		Retired:  map[string]bool{},
	}

	maps.Copy(next.Retired, s.host.Retired)
	maps.Copy(next.Guards, s.host.Guards)
	maps.Copy(next.Daemons, s.host.Daemons)
	maps.Copy(next.Rules, s.host.Rules)
	maps.Copy(next.Machines, s.host.Machines)
	change(next)

	if err := s.hostFile().Write(s.proc.Files, next); err != nil {
		return fmt.Errorf("recording which VMs are protected: %w", err)
	}

	s.host, s.hostDamage = next, nil
	return nil
}

// remember records that a VM of libvirt has been protected. It leaves a damaged record in place, so
// that the loss of the rules is reported until a request for all VMs replaces them. The caller
// holds mu.
func (s *Service) remember(uuid, machine string) error {
	if uuid == "" || s.host.Machines[uuid] == machine || s.hostDamage != nil {
		return nil
	}
	return s.changeHost(func(h hostRecord) {
		h.Machines[uuid] = machine
		delete(h.Retired, uuid)
	})
}

// rememberDaemon records that a request has named a libvirt daemon. The caller holds mu.
func (s *Service) rememberDaemon(uri string, in api.VMProtect) error {
	now := scratch{in.Scratch, max(in.ScratchLimit, 0)}
	if was, known := s.host.Daemons[uri]; uri == "" || known && (was == now || now == scratch{}) || s.hostDamage != nil {
		return nil
	}
	return s.changeHost(func(h hostRecord) { h.Daemons[uri] = now })
}
