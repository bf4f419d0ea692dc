package firstboot

import (
	"errors"
	"testing"
)

const goodUserData = `#cloud-config
ssh_authorized_keys: [of somebody else]
hostname: gw1
weir:
  format_data_disk: true
  network: {address: 10.0.0.5/24, gateway: 10.0.0.1, dns: [10.0.0.1]}
  ntp: [10.0.0.2, ntp.example]
  roles:
    gateway:
      providers: [p1.example:8481]
    provider: {listen: "0.0.0.0:8481"}
  files:
    certs/ca.crt: |
      a certificate
`

func TestParseBootSettings(t *testing.T) {
	s, err := ParseBootSettings([]byte(goodUserData), []byte("instance-id: i-1\nlocal-hostname: other\n"))
	if err != nil {
		t.Fatal(err)
	}
	if s.Instance != "i-1" || s.Hostname != "gw1" || !s.FormatDataDisk || len(s.Roles) != 2 || s.Files["certs/ca.crt"] != "a certificate\n" {
		t.Errorf("read %+v", s)
	}

	b, err := s.Encode()
	if err != nil {
		t.Fatal(err)
	}

	again, err := Parse(b)
	if err != nil || again.Instance != "i-1" || again.Network.Address != s.Network.Address || len(again.Roles) != 2 {
		t.Errorf("read again %+v, %v", again, err)
	}
}

func TestBootSettingsWithOneValueForAList(t *testing.T) {
	const userData = "\ufeffweir: {roles: {up: {}}, ntp: 192.0.2.1, network: {address: 10.0.0.5/24, dns: 192.0.2.2}}"
	s, err := ParseBootSettings([]byte(userData), nil)
	if err != nil {
		t.Fatal(err)
	}
	if len(s.NTP) != 1 || s.NTP[0] != "192.0.2.1" || len(s.Network.DNS) != 1 || s.Network.DNS[0] != "192.0.2.2" {
		t.Errorf("read the time servers %q and the name servers %q", s.NTP, s.Network.DNS)
	}
}

func TestBadBootSettings(t *testing.T) {
	for name, user := range map[string]string{
		"nothing":         "",
		"not YAML":        "weir: [",
		"no weir":         "hostname: x",
		"no role":         "weir: {format_data_disk: true}",
		"unknown role":    "weir: {roles: {boss: {}}}",
		"unknown key":     "weir: {roles: {up: {}}, format: yes}",
		"up and another":  "weir: {roles: {up: {}, gateway: {}}}",
		"role is text":    "weir: {roles: {up: hello}}",
		"no time server":  "weir: {roles: {up: {}}, ntp: [\"a b\"]}",
		"file outside":    "weir: {roles: {up: {}}, files: {../passwd: x}}",
		"absolute file":   "weir: {roles: {up: {}}, files: {/etc/passwd: x}}",
		"unclean file":    "weir: {roles: {up: {}}, files: {a//b: x}}",
		"address":         "weir: {roles: {up: {}}, network: {address: 10.0.0.5}}",
		"gateway":         "weir: {roles: {up: {}}, network: {address: 10.0.0.5/24, gateway: x}}",
		"card's name":     "weir: {roles: {up: {}}, cards: [{name: ../x}]}",
		"both networks":   "weir: {roles: {up: {}}, cards: [{name: eth0}], network: {address: 10.0.0.5/24}}",
		"hostname":        "hostname: \"a b\"\nweir: {roles: {up: {}}}",
		"a line too many": "hostname: \"a\\nb\"\nweir: {roles: {up: {}}}",
	} {
		if s, err := ParseBootSettings([]byte(user), nil); !errors.Is(err, ErrSettings) {
			t.Errorf("%s: %+v, %v", name, s, err)
		}
	}

	if _, err := ParseBootSettings(make([]byte, bootFileBytesMax+1), nil); !errors.Is(err, ErrSettings) {
		t.Errorf("huge user-data: %v", err)
	}
}

func FuzzParseBootSettings(f *testing.F) {
	f.Add([]byte(goodUserData), []byte("instance-id: i-1"))
	f.Add([]byte("weir: {roles: {up: null}}"), []byte{})
	f.Add([]byte("weir: {roles: {up: }, cards: [{name: eth1, address: 10.0.0.5/24, dns: [], mtu: 9000}]}"), []byte{})

	f.Fuzz(func(t *testing.T, user, meta []byte) {
		s, err := ParseBootSettings(user, meta)
		if err != nil {
			return
		}
		b, err := s.Encode()
		if err != nil {
			t.Fatal(err)
		}
		if _, err := Parse(b); err != nil {
			t.Fatalf("what is kept cannot be read: %v\n%s", err, b)
		}
	})
}
