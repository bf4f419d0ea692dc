package harness

import (
	"fmt"
	"math/rand/v2"
	"net"
	"sync/atomic"
)

// The ports that FreeAddress hands out lie above Weir's own, and below those that Linux gives to connections and to listeners on port 0:
// while a process is away, another test would get one of those.
const (
	firstPort = 12000
	portCount = 20000
)

// nextPort counts from a random start, so that test binaries side by side seldom meet.
var nextPort = func() *atomic.Uint32 {
	n := new(atomic.Uint32)
	n.Store(rand.Uint32N(portCount))
	return n
}()

// FreeAddress returns an address of this machine at which nothing listens, for a process that has to come back at the
// same one. Each call returns another.
func FreeAddress() (addr string, err error) {
	for range 100 {
		addr = fmt.Sprintf("127.0.0.1:%d", firstPort+nextPort.Add(1)%portCount)
		var l net.Listener
		if l, err = net.Listen("tcp", addr); err == nil {
			return addr, l.Close()
		}
	}
	return "", fmt.Errorf("no free port: %w", err)
}
