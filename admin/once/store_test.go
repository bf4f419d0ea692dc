package once

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
)

func TestKeys(t *testing.T) {
	at := time.Unix(1_800_000_000, 0)
	s := New(func() time.Time { return at })
	_, finish, err := s.Begin("eve", "k", []byte("a"))
	if err != nil {
		t.Fatal(err)
	}
	if _, _, err := s.Begin("eve", "k", []byte("a")); !errors.Is(err, api.ErrConflict) {
		t.Errorf("while it runs: %v", err)
	}

	if _, other, err := s.Begin("adam", "k", []byte("b")); err != nil {
		t.Errorf("somebody else's key: %v", err)
	} else {
		other(nil)
	}

	finish(&Answer{Status: 201, Body: []byte("x")})
	if a, _, err := s.Begin("eve", "k", []byte("a")); err != nil || a == nil || string(a.Body) != "x" {
		t.Errorf("again: %+v, %v", a, err)
	}
	if _, _, err := s.Begin("eve", "k", []byte("b")); !errors.Is(err, api.ErrKeyReused) {
		t.Errorf("another request: %v", err)
	}

	at = at.Add(keptFor)
	a, finish, err := s.Begin("eve", "k", []byte("b"))
	if err != nil || a != nil {
		t.Fatalf("later: %+v, %v", a, err)
	}

	finish(nil)
	if a, finish, err := s.Begin("eve", "k", []byte("c")); err != nil || a != nil {
		t.Errorf("after a failure: %+v, %v", a, err)
	} else {
		finish(&Answer{Body: make([]byte, BodyBytesMax+1)})
	}

	for _, bad := range []string{"", strings.Repeat("x", keyBytesMax+1), "a\nb", "ü"} {
		if _, _, err := s.Begin("eve", bad, nil); !errors.Is(err, api.ErrInvalid) {
			t.Errorf("key %q: %v", bad, err)
		}
	}
}

func TestBounded(t *testing.T) {
	at := time.Unix(1_800_000_000, 0)
	s := New(func() time.Time { return at })
	for i := range 2 * keptMax {
		at = at.Add(time.Millisecond)
		_, finish, err := s.Begin("eve", fmt.Sprint(i), nil)
		if err != nil {
			t.Fatal(err)
		}
		finish(&Answer{Status: 201})
	}

	if n := len(s.mu.calls); n > keptMax {
		t.Errorf("%d keys", n)
	}
	if a, _, err := s.Begin("eve", fmt.Sprint(2*keptMax-1), nil); err != nil || a == nil {
		t.Errorf("the newest: %+v, %v", a, err)
	}
}
