package config

import (
	"strings"
	"testing"
)

func TestLoopbackNames(t *testing.T) {
	const name = "localhost.:8481" // in every hosts file, and yet not the word localhost
	for _, c := range []struct{ listen, advertise, want string }{
		{name, "", "listen: localhost. resolves to the loopback address"},
		{"10.0.0.1:8481", name, "advertise: localhost. resolves to the loopback address"},
		{"0.0.0.0:8481", name, ""},
		{"localhost:8481", "", ""},
		{"127.0.1.1:8481", "[::1]:8481", ""},
		{Off, "", ""},
	} {
		err := (&Config{Listen: c.listen, Advertise: c.advertise}).LoopbackNames(t.Context())
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("listen %s, advertise %q: %v, want %q", c.listen, c.advertise, err, c.want)
		}
	}
}
