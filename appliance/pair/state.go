package pair

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"path/filepath"
	"time"

	"github.com/weirstor/weir/appliance/pair/link"
	"github.com/weirstor/weir/appliance/pair/vote"
	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/target/crc32c"
)

const (
	stateName    = "state"
	stateVersion = 1
	slotBytes    = 8 << 10
	slots        = 2
)

// state is everything that a member stores about its pair. It is not mirrored.
type state struct {
	Version    int            `json:"version"`
	Key        link.Key       `json:"key"`
	Address    netip.Prefix   `json:"address,omitzero"` // the service address; zero after it was given up
	Link       netip.AddrPort `json:"link"`             // this member's end of the link
	Partner    partner        `json:"partner,omitzero"`
	Invitation invitation     `json:"invitation,omitzero"`
	Providers  []string       `json:"providers,omitempty"` // from the primary, for a secondary that has none configured
	Record     vote.Record    `json:"record"`

	Compared time.Time `json:"compared,omitzero"` // when this member, as the primary, last compared both copies in full
	Differ   bool      `json:"differ,omitzero"`   // that comparison found a difference, so the next resync must not use the dirty map

	// Lost lists the directories in which this member has lost data that the partner may have. The
	// next resync keeps the partner's copies.
	Lost []string `json:"lost,omitempty"`

	// YieldedForSpace is when this member last gave up the primary's role for lack of space. It is
	// zero once the partner has served, or the member has space again.
	YieldedForSpace time.Time `json:"yielded_for_space,omitzero"`

	// FullAt is when the mirror last failed on this member for lack of space. It is zero once the
	// member has caught up.
	FullAt time.Time `json:"full_at,omitzero"`
}

// partner is the other member.
type partner struct {
	ID   link.ID        `json:"id"`
	Name string         `json:"name"`
	Link netip.AddrPort `json:"link"`
}

// invitation lets one machine join. It is kept until that machine opens its first link, so that it
// can repeat an interrupted join.
type invitation struct {
	Secret  string    `json:"secret"`
	Expires time.Time `json:"expires,omitzero"`
	UsedBy  link.ID   `json:"used_by,omitzero"`
}

func (st state) hasPartner() bool { return st.Partner != partner{} }

// isMember reports whether the gateway belongs to a pair, or waits for a partner.
func (st state) isMember() bool { return st.Key != nil && st.Record.State != vote.Single }

// stateFile stores a state twice, in two slots of a fixed size. It is overwritten in place, because
// a member must be able to yield when its disk is full. The slots are written one after the other,
// so one of them is intact after a power loss.
type stateFile struct{ f *os.File }

func encodeSlot(st state) ([]byte, error) {
	st.Version = stateVersion
	body, err := json.Marshal(st)
	if err != nil {
		return nil, err
	}
	slot := fmt.Appendf(nil, "%08x %s", crc32c.Sum(body), body)
	if len(slot) >= slotBytes {
		return nil, fmt.Errorf("the state has %d bytes, and the limit is %d", len(slot), slotBytes-1)
	}
	return append(append(slot, bytes.Repeat([]byte{' '}, slotBytes-1-len(slot))...), '\n'), nil
}

var errChecksum = errors.New("wrong checksum")

func decodeSlot(slot []byte) (st state, err error) {
	sum, body, _ := bytes.Cut(bytes.TrimRight(slot, " \n"), []byte{' '})
	if string(sum) != fmt.Sprintf("%08x", crc32c.Sum(body)) {
		return st, errChecksum
	}
	if err := json.Unmarshal(body, &st); err != nil {
		return st, err
	}
	if st.Version != stateVersion {
		return st, fmt.Errorf("version %d, want %d", st.Version, stateVersion)
	}
	if err := errors.Join(st.Key.Check(), st.Record.Check()); err != nil {
		return st, err
	}
	if st.Record.Copy != vote.Copy(st.Key.ID()) || st.isMember() && !(st.Address.IsValid() && st.Link.IsValid()) {
		return st, errors.New("the key or an address does not fit the record")
	}
	return st, nil
}

// createState creates the state file in dir atomically.
func createState(dir string, st state) (*stateFile, error) {
	slot, err := encodeSlot(st)
	if err == nil {
		err = makeDir(dir)
	}
	if err == nil {
		err = durable.Replace(filepath.Join(dir, stateName), bytes.Repeat(slot, slots))
	}
	if err != nil {
		return nil, fmt.Errorf("saving the state of the pair: %w", err)
	}

	file, _, err := openState(dir)
	return file, err
}

func makeDir(dir string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	return durable.SyncOSDir(filepath.Dir(dir))
}

// openState opens the state file in dir, and makes both slots equal and durable. It returns
// os.ErrNotExist if there is no file.
func openState(dir string) (*stateFile, state, error) {
	f, err := os.OpenFile(filepath.Join(dir, stateName), os.O_RDWR, 0)
	if err != nil {
		return nil, state{}, err
	}

	file := &stateFile{f}
	st, intact, err := readState(f)
	if err == nil {
		err = f.Sync() // a killed process may have left the slot in the page cache only
	}
	if err == nil {
		err = file.write(st, slots-1-intact)
	}
	if err != nil {
		return nil, st, errors.Join(err, f.Close())
	}
	return file, st, nil
}

// readState returns the state in the first intact slot, which is the newer one if they differ.
func readState(f *os.File) (st state, slot int, err error) {
	for slot := range slots {
		b := make([]byte, slotBytes)
		_, err = f.ReadAt(b, int64(slot)*slotBytes)
		if err != nil && err != io.EOF {
			continue
		}
		if st, err = decodeSlot(b); err == nil {
			return st, slot, nil
		} else if err != errChecksum { // it is intact, so the other slot must not replace it
			break
		}
	}

	return state{}, 0, fmt.Errorf("%s cannot be read: %w", f.Name(), err)
}

// save stores st durably.
func (file *stateFile) save(st state) error { return file.write(st, 0, 1) }

func (file *stateFile) write(st state, to ...int) error {
	b, err := encodeSlot(st)
	for _, slot := range to {
		if err == nil {
			_, err = file.f.WriteAt(b, int64(slot)*slotBytes)
		}
		if err == nil {
			err = file.f.Sync()
		}
	}
	return err
}

// IsMember reports whether dir holds the state of a gateway that belongs to a pair. A state that
// cannot be read counts as such.
func IsMember(dir string) bool {
	st, err := peekState(dir)
	if err != nil {
		return HasState(dir)
	}
	return st.isMember()
}

// JoinedProviders returns the node addresses that the member with the state in dir has received from
// its primary, if any.
func JoinedProviders(dir string) []string {
	st, _ := peekState(dir) // the gateway's start reports a damaged state
	return st.Providers
}

// peekState reads the state in dir without changing its file.
func peekState(dir string) (state, error) {
	f, err := os.Open(filepath.Join(dir, stateName))
	if err != nil {
		return state{}, err
	}
	defer f.Close()

	st, _, err := readState(f)
	return st, err
}
