package meta

import (
	"bytes"
	"os"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/weirstor/weir/replicate/rpc"
)

func TestStoredInventory(t *testing.T) {
	stored, err := os.ReadFile("testdata/inventory-0.4.0.snapshot")
	if err != nil {
		t.Fatal(err)
	}

	s := restored(t, stored)
	want := &rpc.MachineRecord{
		Version: 7,
		Name:    "web",
		Kind:    "vm",
		Home:    &rpc.MachineHome{Gateway: "gw"},
		Live:    &rpc.MachinePlace{Node: "p1", Term: 2, Disks: []*rpc.MachineDisk{{Path: "/d"}}, Clone: "c"},
	}
	if got := s.MachineRecord(s.Groups()[0].ID); !proto.Equal(got, want) || s.HostRecord(Subject{Role: "gateway", Name: "gw"}).GetSite() != "home" {
		t.Errorf("%v, %v", got, s.HostRecords())
	}

	var again bytes.Buffer
	if _, err := s.WriteTo(&again); err != nil || !bytes.Equal(again.Bytes(), stored) {
		t.Errorf("it is written as %q: %v", again.Bytes(), err)
	}
}
