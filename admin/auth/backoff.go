package auth

import (
	"fmt"
	"net/netip"
	"sync"
	"time"

	"github.com/weirstor/weir/admin/api"
)

const (
	freeTries    = 5                // failures that cause no delay
	freeAccount  = 25               // the same for an account, from addresses that it has never logged in from
	waitFirst    = time.Second      // doubles with each further failure
	waitMax      = 5 * time.Minute  // longest delay for an address
	waitAccount  = time.Minute      // longest delay for an account, so that an attacker cannot lock its owner out for long
	forgetAfter  = 30 * time.Minute // since the last failure
	countersMax  = 20_000
	familiarsMax = 4096
)

// counter counts the failures of one address or account.
type counter struct {
	failures int
	latest   time.Time
}

// backoff delays logins after failures. It counts failures for each address (an IPv6 /64 counts as
// one) and for each account. An address that has logged in to an account before is judged only by
// its own failures for that account. It is safe for concurrent use.
type backoff struct {
	mu struct {
		sync.Mutex
		counters map[string]counter
		familiar map[string]time.Time // account and address of successful logins
	}
}

func newBackoff() *backoff {
	b := &backoff{}
	b.mu.counters = make(map[string]counter)
	b.mu.familiar = make(map[string]time.Time)
	return b
}

// TooMany is api.ErrTooMany with the time to wait.
type TooMany struct{ Wait time.Duration }

func (e *TooMany) Error() string {
	return fmt.Sprintf("%v: too many failed logins, try again in %v", api.ErrTooMany, e.Wait.Round(time.Second))
}

// RetryAfter is how long to wait before the next try.
func (e *TooMany) RetryAfter() time.Duration { return e.Wait }

// Unwrap returns api.ErrTooMany.
func (e *TooMany) Unwrap() error { return api.ErrTooMany }

// begin checks whether account may try to log in from address now. The attempt counts as failed
// until succeed is called, so that concurrent attempts cannot use the same free try.
func (b *backoff) begin(account, address string, now time.Time) error {
	b.mu.Lock()
	defer b.mu.Unlock()

	a, u := "address "+network(address), "account "+account
	_, known := b.mu.familiar[pair(account, address)]
	if known { // others may share the address, behind a proxy or NAT
		a = "pair " + pair(account, address)
	}

	wait := b.waitLocked(a, freeTries, waitMax, now)
	if !known {
		wait = max(wait, b.waitLocked(u, freeAccount, waitAccount, now))
	}
	if wait > 0 {
		return &TooMany{wait}
	}

	b.failLocked(a, now)
	if !known {
		b.failLocked(u, now)
	}
	return nil
}

func (b *backoff) waitLocked(key string, free int, most time.Duration, now time.Time) time.Duration {
	c := b.mu.counters[key]
	if c.failures < free {
		return 0
	}
	wait := most
	if n := c.failures - free; n < 20 {
		wait = min(waitFirst<<n, most)
	}
	return max(0, c.latest.Add(wait).Sub(now))
}

func (b *backoff) failLocked(key string, now time.Time) {
	c := b.mu.counters[key]
	if now.Sub(c.latest) > forgetAfter {
		c.failures = 0
		if len(b.mu.counters) >= countersMax {
			b.evictLocked(now)
		}
	}
	c.failures++
	c.latest = now
	b.mu.counters[key] = c
}

// evictLocked frees many counters at once. It drops those that are old or have few failures, and an
// arbitrary half if that is not enough.
func (b *backoff) evictLocked(now time.Time) {
	for k, c := range b.mu.counters {
		if now.Sub(c.latest) > forgetAfter || c.failures <= freeTries {
			delete(b.mu.counters, k)
		}
	}
	for k := range b.mu.counters {
		if len(b.mu.counters) <= countersMax/2 {
			return
		}
		delete(b.mu.counters, k)
	}
}

// succeed undoes the failure that begin counted and resets the address.
func (b *backoff) succeed(account, address string, now time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()

	delete(b.mu.counters, "address "+network(address))
	delete(b.mu.counters, "pair "+pair(account, address))

	if u := "account " + account; b.mu.counters[u].failures > 1 {
		b.mu.counters[u] = counter{b.mu.counters[u].failures - 1, b.mu.counters[u].latest}
	} else {
		delete(b.mu.counters, u)
	}

	if len(b.mu.familiar) >= familiarsMax {
		clear(b.mu.familiar) // these addresses are then treated like any unknown address
	}

	b.mu.familiar[pair(account, address)] = now
}

// familiar reports whether an account has logged in from an address before.
func (b *backoff) familiar(account, address string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	_, known := b.mu.familiar[pair(account, address)]
	return known
}

func pair(account, address string) string { return account + " " + network(address) }

// network returns the key under which an address is counted.
func network(address string) string {
	a, err := netip.ParseAddr(address)
	if err != nil || a.Unmap().Is4() {
		return a.Unmap().WithZone("").String()
	}
	p, err := a.WithZone("").Prefix(64)
	if err != nil {
		return address
	}
	return p.String()
}
