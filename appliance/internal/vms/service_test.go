package vms

import (
	"reflect"
	"testing"

	"github.com/weirstor/weir/appliance/protect/vm"
	"github.com/weirstor/weir/appliance/protect/vm/vmtest"
	"github.com/weirstor/weir/intercept/durable"
)

// The fields are those of docs/format-vm.md. A change would keep gateways from resuming their VMs.
func TestRecordFormat(t *testing.T) {
	const fixture = "testdata/" + recordName
	vmtest.CheckSpecified(t, fixture, "../../../docs/format-vm.md")
	want := record{Identity: "i", Config: vm.Config{Owner: "o", Libvirt: "l", UUID: "u", QMP: "q", GuestAgent: "g", Freeze: true, Scratch: "s", ScratchLimit: 1}}
	var got record
	if err := durable.ReadJSON(fixture, recordBytesMax, &got); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v; want %+v", got, err, want)
	}
}

func TestMachineName(t *testing.T) {
	for name, want := range map[string]string{"web": "web", "Win 2022 (test)": "win-2022--test", "../a_1.b": "a_1.b", "日本": ""} {
		if got := machineName(name); got != want {
			t.Errorf("machineName(%q) = %q, want %q", name, got, want)
		}
	}
}
