package client

import (
	"errors"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
)

// A given token is sent to another machine only over TLS, unless the address explicitly says http.
func TestTokenInTheClear(t *testing.T) {
	fingerprint := strings.Repeat("ab", 32)
	for _, x := range []struct {
		opt     Options
		refused bool
	}{
		{Options{Address: "192.0.2.7:8480", Token: "t"}, true},
		{Options{Address: "gateway.example:8480", Token: "t"}, true},
		{Options{Address: "gateway.example:8480", Token: "t", Fingerprint: fingerprint}, false},
		{Options{Address: "https://gateway.example:8480", Token: "t"}, false},
		{Options{Address: "http://gateway.example:8480", Token: "t"}, false},
		{Options{Address: "gateway.example:8480"}, false},
		{Options{Address: "127.0.0.1:8480", Token: "t"}, false},
		{Options{Address: "[::1]:8480", Token: "t"}, false},
		{Options{Address: "localhost:8480", Token: "t"}, false},
	} {
		c, err := New(x.opt)
		if errors.Is(err, api.ErrInvalid) != x.refused || !x.refused && err != nil {
			t.Errorf("%+v: %v", x.opt, err)
		}
		if c != nil {
			c.Close()
		}
	}
}
