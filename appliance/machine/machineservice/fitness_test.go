package machineservice

import (
	"testing"

	"github.com/weirstor/weir/admin/api"
)

func TestStoredDefinitionsOfServers(t *testing.T) {
	stored := api.MachineDefinition{
		Firmware: api.FirmwareUEFISecure,
		Warnings: []string{"The boot disk is not among the protected disks, so the copy cannot boot."},
	}

	if def := forCopy(api.SourceServer, stored); def.Firmware != api.FirmwareUEFI || !def.Unbootable || len(def.Warnings) != 2 {
		t.Errorf("the copy of a server gets %+v", def)
	}
	if def := forCopy(api.SourceVM, stored); def.Firmware != api.FirmwareUEFISecure {
		t.Errorf("the copy of a VM gets %+v", def)
	}

	stored.UEFIVariables = "db-nvram"
	if def := forCopy(api.SourceServer, stored); def.Firmware != api.FirmwareUEFISecure {
		t.Errorf("a server that has become a VM with its own keys gets %+v", def)
	}
}
