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

// whereabouts is where the other nodes answer. Raft's configuration says so, but to change it takes a quorum that finds
// one another: when most nodes have moved, each says itself where it is, and is believed until the configuration changes.
// Safe for concurrent use.
type whereabouts struct {
	path string
	self raft.ServerID
	own  raft.ServerAddress
	log  *slog.Logger
	raft atomic.Pointer[raft.Raft] // nil while Raft is being opened

	mu    sync.Mutex
	said  map[raft.ServerID]said // as in the file at path
	hints map[string]bool        // addresses where some node may answer, by what others have said
}

// said is where a node has said that it is.
type said struct {
	Address raft.ServerAddress `json:"address"`
	Instead raft.ServerAddress `json:"instead"` // what the configuration said then; nothing is believed beside another one
}

const hintsMax = 64

var _ raft.ServerAddressProvider = (*whereabouts)(nil)

// openWhereabouts reads what was said before. A file that can not be read is no loss: nodes say it again.
func openWhereabouts(path string, self raft.ServerID, own raft.ServerAddress, log *slog.Logger) *whereabouts {
	w := &whereabouts{path: path, self: self, own: own, log: log, said: map[raft.ServerID]said{}, hints: map[string]bool{}}
	b, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(b, &w.said)
	}
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		log.Warn("where other nodes have moved is not known any more", "file", path, "err", err)
		clear(w.said)
	}
	return w
}

// ServerAddr implements raft.ServerAddressProvider. The address names who must answer there: see meeting.
func (w *whereabouts) ServerAddr(id raft.ServerID) (raft.ServerAddress, error) {
	if id == w.self {
		return w.own, nil
	}
	m, ok := w.member(id)
	if !ok {
		return "", fmt.Errorf("node %q is not in the configuration", id)
	}
	return raft.ServerAddress(string(id) + "@" + string(w.of(id, m.Address))), nil
}

func (w *whereabouts) member(id raft.ServerID) (raft.Server, bool) {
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

// of returns where a node is that the configuration knows at an address.
func (w *whereabouts) of(id raft.ServerID, configured raft.ServerAddress) raft.ServerAddress {
	w.mu.Lock()
	defer w.mu.Unlock()
	if s, ok := w.said[id]; ok && s.Instead == configured {
		return s.Address
	}
	return configured
}

// record takes what a node has said of itself, and keeps it over restarts.
func (w *whereabouts) record(id raft.ServerID, address raft.ServerAddress) {
	m, ok := w.member(id)
	if !ok || id == w.self || address == "" {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	before, known := w.said[id]
	now := said{Address: address, Instead: m.Address}
	switch {
	case address == m.Address && !known, known && before == now:
		return
	case address == m.Address:
		delete(w.said, id)
	default:
		w.said[id] = now
		w.log.Info("a node has moved", "id", id, "from", m.Address, "to", address)
	}
	if err := w.saveLocked(); err != nil {
		w.log.Warn("where a node has moved is not kept", "file", w.path, "err", err)
	}
}

func (w *whereabouts) saveLocked() error {
	b, err := json.Marshal(w.said)
	if err != nil {
		return err
	}
	return durable.Replace(w.path, append(b, '\n'))
}

// hint adds addresses where nodes may answer.
func (w *whereabouts) hint(addresses []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, a := range addresses {
		if len(w.hints) < hintsMax && a != "" {
			w.hints[a] = true
		}
	}
}

// heard lists the addresses that nodes have said and hinted at, in no order.
func (w *whereabouts) heard() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	l := slices.Collect(maps.Keys(w.hints))
	for _, s := range w.said {
		l = append(l, string(s.Address))
	}
	return l
}
