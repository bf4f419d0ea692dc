package site

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// This file changes which VMs the site has, and where. Nobody edits the plan afterwards.

var inventoryChanges = []func(*site){
	(*site).createVM,
	func(s *site) { pick(s, s.vms).run(operation{"rename", (*vm).rename}) },
	func(s *site) { s.anyVM().run(operation{"change host", (*vm).changeHost}) },
	(*site).retireVM,
}

// changeInventory applies each change once before it repeats any, which keeps the number of VMs
// small.
func (s *site) changeInventory() {
	if len(s.dueChanges) == 0 {
		s.dueChanges = s.rand.Perm(len(inventoryChanges))
	}
	inventoryChanges[s.dueChanges[0]](s)
	s.dueChanges = s.dueChanges[1:]
}

var awkwardNames = []string{"Windows 11", "WEB", "Склад", "数据库1", "main", strings.Repeat("accounting-", 8)}

// createVM adds a running VM or a template, which the host's earlier weir protect vm --all must
// protect.
func (s *site) createVM() {
	name := pick(s, awkwardNames)
	if slices.Contains(s.usedNames, name) {
		name += fmt.Sprint(s.number())
	}

	s.usedNames = append(s.usedNames, name)
	defer suspendGuests(s.vms)()

	v := s.newVM(name, pick(s, s.sources()))
	v.template = s.coin()
	if s.log("== create", name, "at", v.home.gateway); !v.template {
		v.start()
	}

	s.await("the new VM has a recovery point", func() error {
		p, err := s.protectionOf(v.home, name)
		if v.machine = p.Machine; err == nil && p.Point == nil {
			err = fmt.Errorf("NOT PROTECTED: VM %s is %s: %s", name, p.State, p.Reason)
		}
		return err
	})

	if !v.template {
		v.protect()
	}
}

func (v *vm) rename() {
	wasRunning, name := v.running, fmt.Sprint("web", v.rand.Uint32())
	v.stop()
	v.virsh("domrename", name)
	if v.domain.Name = name; wasRunning && v.coin() {
		v.start()
	}
}

// changeHost migrates the VM for good. Its protection must follow it.
func (v *vm) changeHost() {
	v.simplify()
	v.start()
	v.settle()
	former := v.home
	v.migrate(v.otherHost(), false)
	v.home = v.host
	former.Virsh(v.t, "undefine", v.domain.Name)
	v.bookmark()
}

// retireVM retires a machine whose VM is either deleted or left as it is. The site keeps a VM that
// is not a template.
func (s *site) retireVM() {
	if len(s.vms) == 1 {
		s.createVM()
	}

	v := pick(s, without(s.vms, s.anyVM()))
	s.log("== retire", v.machine)
	v.finishRace()
	v.checkPoints()
	v.awaitListed()

	if v.guest.suspend(); s.coin() {
		v.stop()
		v.virsh("undefine", "--keep-nvram")
	}

	s.weir(node, "machine", "retire", v.anyName(), "--yes")
	s.vms = without(s.vms, v)
}

// rebuild replaces the VM by one with the same name and a new UUID. The following operations meet
// its first copy.
func (v *vm) rebuild() {
	v.stop()
	v.simplify()
	v.settle()
	retire, early := []string{"machine", "retire", v.awaitListed().GroupID, "--yes"}, v.coin()
	v.stopProtection()
	v.virsh("undefine")

	if early {
		v.weir(node, retire...)
	}

	v.domain, v.seenRunning = v.newDomain(v.domain.Name), time.Time{}
	v.define()
	v.start()

	if v.protectAll(); !early {
		v.weir(node, retire...)
	}
}

// anyName returns one of the names that commands accept for the machine.
func (v *vm) anyName() string { return v.oneOf(v.machine, v.domain.Name) }
