package auth

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weirstor/weir/admin/api"
)

func TestAFloodHasOnePlaceForEachNetwork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, served := newLoginQueue(), make(chan string)
		login := func(address string) {
			done, err := q.take(t.Context(), address)
			if err != nil {
				t.Error(err)
				return
			}
			served <- address
			done()
		}

		for i := range 200 {
			go login(fmt.Sprintf("198.51.100.%d", i))
			go login(fmt.Sprintf("2001:db8:0:%x::1", i))
		}

		synctest.Wait()
		go login("192.0.2.1")
		synctest.Wait()

		for before := range 401 {
			if <-served == "192.0.2.1" && before > 2 {
				t.Errorf("%d logins of two networks came first", before)
			}
		}

		synctest.Wait()
		if len(q.networks) > 0 {
			t.Errorf("%d networks are remembered", len(q.networks))
		}
	})
}

func TestFamiliarLoginsWaitForNobodyElse(t *testing.T) {
	g, _ := open(t, t.TempDir())
	add(t, g, "adam", Admin)
	const shared = "192.0.2.1"

	login := func(password, from string, patience time.Duration) error {
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()
		_, err := g.Login(ctx, "adam", password, from)
		return err
	}

	if err := login(good, shared, time.Minute); err != nil {
		t.Fatal(err)
	}

	for range freeTries {
		_ = g.backoff.begin("eve", shared, g.now())
	}

	g.turns.front <- struct{}{} // a queue that does not move
	if err := login(good, "203.0.113.1", 20*time.Millisecond); !errors.Is(err, api.ErrUnavailable) {
		t.Errorf("from a new address: %v", err)
	}
	if err := login(good, shared, time.Minute); err != nil {
		t.Errorf("from the usual one: %v", err)
	}

	for range freeTries {
		_ = g.backoff.begin("adam", shared, g.now())
	}

	if err := login(good, shared, time.Minute); !errors.Is(err, api.ErrTooMany) {
		t.Errorf("guessing from the usual address: %v", err)
	}
}
