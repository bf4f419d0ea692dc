package client

import (
	"sync"

	"github.com/weirstor/weir/admin/runfile"
)

// token is the bearer token of a client. A daemon replaces its local token at each start, so a
// token from the run files can be read again. It is safe for concurrent use.
type token struct {
	host         string                         // the HOST:PORT that the client calls
	readRunFiles func() (runfile.Daemon, error) // nil for a token that the caller has given

	mu    sync.Mutex
	value string
}

func (t *token) get() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.value
}

// reload returns the token that the daemon has now. It keeps the old one if the daemon has moved to
// another address, because another program may listen on the old address.
func (t *token) reload() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.readRunFiles == nil {
		return t.value
	}

	d, err := t.readRunFiles()
	if host, _ := hostOf(d.Addresses.Admin); err == nil && host == t.host {
		t.value = d.Token
	}
	return t.value
}
