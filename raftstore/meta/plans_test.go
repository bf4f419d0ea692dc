package meta

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"os"
	"slices"
	"testing"

	"github.com/weirstor/weir/replicate/rpc"
)

func documentChange(key, before, after string) DocumentChange {
	return DocumentChange{Key: key, Before: sha256.Sum256([]byte(before)), Data: after}
}

// The fixture is a snapshot of release 0.3.0. The commands must keep the encoding of
// docs/dev/formats/meta.md.
func TestStoredMachinesAndPlans(t *testing.T) {
	c := newCluster(t, 1)
	c.open(1, 1)
	machine, plans := c.setMachine("{}"), &ChangePlans{[]DocumentChange{documentChange("plan/a", "", "1")}}
	c.must(machine)
	c.commit(1)
	c.must(plans)

	stored, err := os.ReadFile("testdata/machines-and-plans-0.3.0.snapshot")
	if err != nil {
		t.Fatal(err)
	}

	s := restored(t, stored)
	if got, err := s.MachineAt(groupID(1), 1); err != nil || got != "{}" || s.Plans.Get("plan/a") != "1" || s.Plans.Version() != 1 {
		t.Errorf("definition %q, %v; plans %+v", got, err, s.Plans)
	}

	group, absent := id(1), sha256.Sum256(nil)
	for cmd, want := range map[Command]string{machine: "\x7d" + string(group[:]) + "\x01\x02{}", plans: "\x81\x01\x06plan/a" + string(absent[:]) + "\x011"} {
		if got := string(Encode(cmd)[1:]); got != want {
			t.Errorf("%T is encoded as %q, want %q", cmd, got, want)
		}
	}
}

func TestChangePlansIsAtomicAndIdempotent(t *testing.T) {
	s := New()
	apply := func(changes ...DocumentChange) error { return s.Apply(1, Encode(&ChangePlans{changes})).Err }
	for range 2 {
		if err := apply(documentChange("plan/a", "", "1"), documentChange("run/a/x", "", "2")); err != nil || s.Plans.Version() != 1 {
			t.Fatalf("version %d, %v; want 1", s.Plans.Version(), err)
		}
	}

	earlier := s.Clone()
	if err := apply(documentChange("run/a/y", "", "3"), documentChange("plan/a", "0", "4")); !errors.Is(err, rpc.ErrExists) || s.Plans.Get("run/a/y") != "" {
		t.Errorf("a change of an outdated document: %v, and the documents are %v", err, s.Plans.documents)
	}
	if err := apply(documentChange("run/a/x", "2", "")); err != nil || !slices.Equal(s.Plans.Keys(""), []string{"plan/a"}) {
		t.Errorf("after a deletion: %v, %v", s.Plans.documents, err)
	}
	if earlier.Plans.Get("run/a/x") != "2" {
		t.Error("a later command has changed a clone")
	}

	var snapshot bytes.Buffer
	if _, err := earlier.WriteTo(&snapshot); err != nil {
		t.Fatal(err)
	}

	restored, err := Restore(&snapshot)
	if err != nil || restored.Plans.Version() != 1 || restored.Plans.Get("plan/a") != "1" || restored.Plans.Get("run/a/x") != "2" {
		t.Fatalf("restored: %+v, %v", restored, err)
	}

	recovered, err := (&RecoveryInput{Saved: []*State{New(), restored.GroupMetadata()}}).State()
	if err != nil || !slices.Equal(recovered.Plans.Keys(""), []string{"plan/a"}) {
		t.Errorf("after the loss of Raft's state: %+v, %v; want the plan without its runs", recovered.Plans, err)
	}
}
