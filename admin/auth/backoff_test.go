package auth

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
)

func TestBackoffOfAnAddress(t *testing.T) {
	b, now := newBackoff(), time.Unix(1_800_000_000, 0)
	for i := range freeTries {
		if err := b.begin(fmt.Sprint(i), "192.0.2.1", now); err != nil {
			t.Fatalf("try %d: %v", i, err)
		}
	}

	var last time.Duration
	for range 12 {
		var wait *TooMany
		if err := b.begin("x", "192.0.2.1", now); !errors.As(err, &wait) || !errors.Is(err, api.ErrTooMany) {
			t.Fatalf("after %v: %v", last, err)
		}
		if wait.Wait < last || wait.Wait > waitMax {
			t.Errorf("wait %v after %v", wait.Wait, last)
		}

		last = wait.Wait
		if err := b.begin("x", "192.0.2.2", now); err != nil {
			t.Errorf("another address: %v", err)
		}

		b.succeed("x", "192.0.2.2", now)
		now = now.Add(wait.Wait)
		if err := b.begin("y", "192.0.2.1", now); err != nil {
			t.Errorf("after the wait: %v", err)
		}
	}

	if last != waitMax {
		t.Errorf("the wait has grown to %v, want %v", last, waitMax)
	}

	b.succeed("y", "192.0.2.1", now)
	if err := b.begin("y", "192.0.2.1", now); err != nil {
		t.Errorf("after a success: %v", err)
	}
}

// Guessing from many addresses slows down strangers, but not the account's owner at a familiar
// address.
func TestBackoffOfAnAccount(t *testing.T) {
	b, now := newBackoff(), time.Unix(1_800_000_000, 0)
	if err := b.begin("adam", "192.0.2.1", now); err != nil {
		t.Fatal(err)
	}

	b.succeed("adam", "192.0.2.1", now)
	refused := 0
	for i := range 3 * freeAccount {
		if b.begin("adam", fmt.Sprintf("198.51.100.%d", i), now) != nil {
			refused++
		}
	}

	if refused != 2*freeAccount {
		t.Errorf("%d guesses were refused, want %d", refused, 2*freeAccount)
	}
	if err := b.begin("adam", "192.0.2.1", now); err != nil {
		t.Errorf("the owner: %v", err)
	}
	if err := b.begin("eve", "198.51.100.200", now); err != nil {
		t.Errorf("another account: %v", err)
	}
	if err := b.begin("adam", "203.0.113.1", now.Add(waitAccount)); err != nil {
		t.Errorf("the owner elsewhere, after a minute: %v", err)
	}
}

func TestNetworks(t *testing.T) {
	for in, want := range map[string]string{
		"192.0.2.1":        "192.0.2.1",
		"::ffff:192.0.2.1": "192.0.2.1",
		"2001:db8::1":      "2001:db8::/64",
		"2001:db8::ffff:1": "2001:db8::/64",
		"fe80::1%eth0":     "fe80::/64",
	} {
		if got := network(in); got != want {
			t.Errorf("%s counts as %s, want %s", in, got, want)
		}
	}
}

// Memory use is bounded for any number of addresses.
func TestBackoffIsBounded(t *testing.T) {
	b, now := newBackoff(), time.Unix(1_800_000_000, 0)
	for i := range 3 * countersMax {
		now = now.Add(time.Millisecond)
		_ = b.begin(fmt.Sprint("u", i), fmt.Sprintf("10.%d.%d.%d", i>>16, i>>8&255, i&255), now)
		b.succeed(fmt.Sprint("u", i), "10.255.0.1", now)
	}

	if n := len(b.mu.counters); n > countersMax+2 {
		t.Errorf("%d counters", n)
	}
	if n := len(b.mu.familiar); n > familiarsMax {
		t.Errorf("%d familiar addresses", n)
	}
}

func TestLoginSlowsDown(t *testing.T) {
	g, c := open(t, t.TempDir())
	add(t, g, "adam", Admin)

	for i := range freeTries {
		if _, err := g.Login(t.Context(), "adam", "wrong password", "192.0.2.9"); !errors.Is(err, api.ErrUnauthorized) {
			t.Fatalf("try %d: %v", i, err)
		}
	}

	if _, err := g.Login(t.Context(), "adam", good, "192.0.2.9"); !errors.Is(err, api.ErrTooMany) {
		t.Errorf("the right password at once: %v", err)
	}

	c.pass(waitFirst)
	if _, err := g.Login(t.Context(), "adam", good, "192.0.2.9"); err != nil {
		t.Errorf("after the wait: %v", err)
	}
	if _, err := g.Login(t.Context(), "nobody", good, "192.0.2.9"); !errors.Is(err, api.ErrUnauthorized) {
		t.Errorf("unknown user: %v", err)
	}
}
