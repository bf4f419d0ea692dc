package config

import (
	"strings"
	"testing"
)

func TestSurface(t *testing.T) {
	const good = "data: /d\nadmin_tls: on\nadmin_tls_cert: /c\nadmin_tls_key: /k\noidc:\n  issuer: https://id.example\n  client_id: weir\n  roles:\n    admin: [storage]\n    viewer: [staff, guests]\n"
	c := Default()
	if err := c.parse([]byte(good)); err != nil {
		t.Fatal(err)
	}
	if err := c.check(); err != nil || len(c.OIDC.Roles["viewer"]) != 2 {
		t.Errorf("%+v, %v", c.OIDC, err)
	}

	for name, tc := range map[string]struct{ old, new, want string }{
		"no key":        {"admin_tls_key: /k\n", "", "give both the certificate and the key"},
		"off":           {"admin_tls: on", "admin_tls: \"off\"", "is off"},
		"no issuer":     {"  issuer: https://id.example\n", "", "required"},
		"unknown role":  {"    admin:", "    king:", "king"},
		"nobody":        {"    admin: [storage]\n    viewer: [staff, guests]\n", "    admin: []\n", "nobody"},
		"unknown key":   {"client_id", "client", "line 7"},
		"role, no list": {"[storage]", "{a: b}", "line 9"},
	} {
		c := Default()
		text := strings.Replace(good, tc.old, tc.new, 1)
		err := c.parse([]byte(text))
		if err == nil {
			err = c.check()
		}
		if err == nil || !strings.Contains(err.Error(), tc.want) {
			t.Errorf("%s: %v, want %q", name, err, tc.want)
		}
	}
}
