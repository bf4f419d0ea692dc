package client

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"sync/atomic"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/runfile"
	"github.com/weirstor/weir/target/release"
)

func TestLocalTokenIsReadAgainAfterARestart(t *testing.T) {
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	var valid atomic.Value
	daemon := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set(release.Header, release.Greeting)
		if r.Header.Get("Authorization") != "Bearer "+valid.Load().(string) {
			w.WriteHeader(http.StatusUnauthorized)
		}
		_, _ = w.Write([]byte("{}"))
	}))
	defer daemon.Close()

	data, address := t.TempDir(), daemon.Listener.Addr().String()
	start := func(address, token string) {
		valid.Store(token)
		write := func(path string, b []byte) error { return os.WriteFile(path, b, 0o600) }
		announced := runfile.Daemon{Addresses: api.Addresses{Admin: address}, Token: token}
		if _, err := runfile.Announce(data, announced, write); err != nil {
			t.Fatal(err)
		}
	}

	for _, c := range []struct {
		name       string
		opt        Options
		newAddress string
		continues  bool
	}{
		{"by directory", Options{Data: data}, address, true},
		{"by address", Options{Address: address}, address, true},
		{"given token", Options{Data: data, Token: "first"}, address, false},
		{"moved daemon", Options{Data: data}, "127.0.0.1:1", false},
	} {
		start(address, "first")
		d, err := New(c.opt)
		if err != nil {
			t.Fatal(err)
		}

		start(c.newAddress, "second")
		if _, err := d.Status(t.Context()); (err == nil) != c.continues || errors.Is(err, api.ErrUnavailable) {
			t.Errorf("%s: the call after the restart returns %v", c.name, err)
		}
		d.Close()
	}
}
