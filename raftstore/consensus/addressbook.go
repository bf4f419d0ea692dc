package consensus

import (
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/weirstor/weir/intercept/durable"
)

// addressBook tracks the current addresses of the other nodes. They are normally in Raft's
// configuration, but changing that needs a quorum of nodes that can reach each other. If most nodes
// have moved, each reports its own address, which overrides the configuration until that changes.
// addressBook is safe for concurrent use.
type addressBook struct {
	path string
	self raft.ServerID
	own  raft.ServerAddress
	log  *slog.Logger
	raft atomic.Pointer[raft.Raft] // nil while Raft is being opened

	mu       sync.Mutex
	reported map[raft.ServerID]reportedAddress // persisted in the file at path
	hints    map[string]bool                   // addresses of unidentified nodes, as reported by others
}

// reportedAddress is the address that a node has reported for itself.
type reportedAddress struct {
	Address raft.ServerAddress `json:"address"`
	Instead raft.ServerAddress `json:"instead"` // the configured address at the time; the override applies only to it
}

const hintsMax = 64

var _ raft.ServerAddressProvider = (*addressBook)(nil)

// openAddressBook loads the saved addresses. An unreadable file is harmless, because the nodes
// report them again.
func openAddressBook(path string, self raft.ServerID, own raft.ServerAddress, log *slog.Logger) *addressBook {
	w := &addressBook{
		path:     path,
		self:     self,
		own:      own,
		log:      log,
		reported: map[raft.ServerID]reportedAddress{},
		hints:    map[string]bool{},
	}

	b, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(b, &w.reported)
	}

	if err != nil && !errors.Is(err, os.ErrNotExist) {
		log.Warn("the saved addresses of other nodes cannot be read", "file", path, "err", err)
		clear(w.reported)
	}

	return w
}

// ServerAddr implements raft.ServerAddressProvider. For a peer it returns ID@HOST:PORT, so that the
// transport can check that the intended server answers.
func (w *addressBook) ServerAddr(id raft.ServerID) (raft.ServerAddress, error) {
	if id == w.self {
		return w.own, nil
	}
	m, ok := w.member(id)
	if !ok {
		return "", fmt.Errorf("node %q is not in the configuration", id)
	}
	return raft.ServerAddress(string(id) + "@" + string(w.of(id, m.Address))), nil
}

func (w *addressBook) member(id raft.ServerID) (raft.Server, bool) {
	r := w.raft.Load()
	if r == nil {
		return raft.Server{}, false
	}

	f := r.GetConfiguration()
	if f.Error() != nil {
		return raft.Server{}, false
	}

	servers := f.Configuration().Servers
	i := slices.IndexFunc(servers, func(m raft.Server) bool { return m.ID == id })
	if i < 0 {
		return raft.Server{}, false
	}
	return servers[i], true
}

// of returns the current address of a node, given its address in the configuration.
func (w *addressBook) of(id raft.ServerID, configured raft.ServerAddress) raft.ServerAddress {
	w.mu.Lock()
	defer w.mu.Unlock()
	if s, ok := w.reported[id]; ok && s.Instead == configured {
		return s.Address
	}
	return configured
}

// record stores the address that a node has reported for itself, and persists it across restarts.
func (w *addressBook) record(id raft.ServerID, address raft.ServerAddress) {
	m, ok := w.member(id)
	if !ok || id == w.self || address == "" {
		return
	}

	w.mu.Lock()
	defer w.mu.Unlock()

	before, known := w.reported[id]
	now := reportedAddress{Address: address, Instead: m.Address}
	switch {
	case address == m.Address && !known, known && before == now:
		return
	case address == m.Address:
		delete(w.reported, id)
	default:
		w.reported[id] = now
		w.log.Info("a node has moved", "id", id, "from", m.Address, "to", address)
	}

	if err := w.saveLocked(); err != nil {
		w.log.Warn("a node's new address could not be saved", "file", w.path, "err", err)
	}
}

func (w *addressBook) saveLocked() error {
	b, err := json.Marshal(w.reported)
	if err != nil {
		return err
	}
	return durable.Replace(w.path, append(b, '\n'))
}

// hint adds addresses at which nodes might be reachable.
func (w *addressBook) hint(addresses []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, a := range addresses {
		if len(w.hints) < hintsMax && a != "" {
			w.hints[a] = true
		}
	}
}

// all returns all reported and hinted addresses, in no particular order.
func (w *addressBook) all() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	l := slices.Collect(maps.Keys(w.hints))
	for _, s := range w.reported {
		l = append(l, string(s.Address))
	}
	return l
}
