package pair

import (
	"bytes"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"reflect"
	"testing"
	"time"

	"github.com/weirstor/weir/appliance/pair/link"
	"github.com/weirstor/weir/appliance/pair/vote"
	"github.com/weirstor/weir/target/crc32c"
)

func testState(generation uint64) state {
	key := link.Key(bytes.Repeat([]byte{7}, 32))
	return state{
		Version: stateVersion,
		Key:     key,
		Address: netip.MustParsePrefix("10.0.0.50/24"),
		Link:    netip.MustParseAddrPort("10.0.0.1:8482"),
		Partner: partner{ID: link.ID{1}, Name: "gw2", Link: netip.MustParseAddrPort("10.0.0.2:8482")},
		Record: vote.Record{
			Copy:       vote.Copy(key.ID()),
			Partner:    vote.Copy{1},
			State:      vote.Paired,
			Generation: generation,
			Count:      3,
		},
	}
}

func slotOf(t testing.TB, st state) []byte {
	t.Helper()
	slot, err := encodeSlot(st)
	if err != nil {
		t.Fatal(err)
	}
	return slot
}

// After a power loss at any point of a save, and after damage to one slot, the state is the old or
// the new one. Opening repairs the file.
func TestStateSurvivesATornSave(t *testing.T) {
	old, next := slotOf(t, testState(4)), slotOf(t, testState(5))
	torn := append(bytes.Clone(next[:100]), old[100:]...)
	for name, c := range map[string]struct {
		first, second []byte
		generation    uint64 // 0: refused
	}{
		"first torn":    {torn, old, 4},
		"first written": {next, old, 5},
		"second torn":   {next, torn, 5},
		"first zeroed":  {make([]byte, slotBytes), next, 5},
		"truncated":     {next, nil, 5},
		"both damaged":  {torn, torn, 0},
		"empty":         {nil, nil, 0},
	} {
		dir := t.TempDir()
		path, content := filepath.Join(dir, stateName), append(bytes.Clone(c.first), c.second...)
		if err := os.WriteFile(path, content, 0o600); err != nil {
			t.Fatal(err)
		}

		file, st, err := openState(dir)
		if (err != nil) != (c.generation == 0) || st.Record.Generation != c.generation || !IsMember(dir) {
			t.Errorf("%s: generation %d, %v", name, st.Record.Generation, err)
		}
		if err == nil {
			content, err = bytes.Repeat(slotOf(t, st), slots), file.f.Close()
		}
		if got, _ := os.ReadFile(path); !bytes.Equal(got, content) {
			t.Errorf("%s: the file has the wrong content afterwards (%v)", name, err)
		}
	}
}

// testdata/state-1 is a file in the format of release 0.3.0, and the other files have the members
// that release 0.8.0 has added.
func TestStateOfVersion1(t *testing.T) {
	yielded := testState(4)
	yielded.YieldedForSpace = time.Date(2027, 1, 4, 12, 0, 0, 0, time.UTC)
	full := testState(4)
	full.FullAt = yielded.YieldedForSpace

	for name, want := range map[string]state{"state-1": testState(4), "state-1-yielded": yielded, "state-1-full": full} {
		f, err := os.Open(filepath.Join("testdata", name))
		if err != nil {
			t.Fatal(err)
		}
		if st, _, err := readState(f); err != nil || !reflect.DeepEqual(st, want) {
			t.Errorf("%s: %+v, %v", name, st, err)
		}
		f.Close()
	}
}

func FuzzDecodeSlot(f *testing.F) {
	f.Add(bytes.TrimSpace(slotOf(f, testState(4))[9:]))
	f.Add([]byte(`{"version":2}`))
	f.Add([]byte(`{"version":1,"key":"AA=="}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		st, err := decodeSlot(fmt.Appendf(nil, "%08x %s", crc32c.Sum(body), body))
		if err == nil && (st.Version != stateVersion || st.Key.Check() != nil || st.Record.Check() != nil) {
			t.Errorf("accepted %+v", st)
		}
	})
}

func TestTokenAdmitsOneMachineUntilItExpires(t *testing.T) {
	open := invitation{Secret: "s", Expires: time.Now().Add(time.Hour)}
	used, expired := open, open
	used.UsedBy, expired.Expires = link.ID{1}, time.Now().Add(-time.Second)
	got := []string{open.secretFor(link.ID{2}), used.secretFor(link.ID{1}), used.secretFor(link.ID{2}), expired.secretFor(link.ID{2})}
	if want := []string{"s", "s", "", ""}; !reflect.DeepEqual(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
