package config

import (
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"
)

func (c *Config) parse(b []byte) error {
	_, err := c.read(b)
	return err
}

// load reads a file whose second line begins text, and looks at it as the command does.
func load(t *testing.T, command, text string) (Config, error) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "weir.yaml")
	if err := os.WriteFile(path, []byte("data: /x\n"+text+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}

	c := Default()
	if command == "gateway" {
		c.Providers = []string{"p1:8481"}
	}
	if err := c.ReadFile(path); err != nil {
		return c, err
	}

	check := map[string]func() error{"up": c.CheckUp, "gateway": c.CheckGateway, "provider": c.CheckProvider}[command]
	err := all(check(), c.Ineffective(command))
	return c, err
}

func TestFormsAreTakenAsMeant(t *testing.T) {
	for _, tc := range [][3]string{
		{"up", "volumes:\n  - web: 20G", "volumes: [web:20G]"},
		{"up", "volumes: web:20G, db:1G", "volumes: [web:20G, db:1G]"},
		{"up", "disks: web:raw:/a", "disks: [web:raw:/a]"},
		{"up", "disks:\n  - web: raw:/a", "disks: [web:raw:/a]"},
		{"gateway", "providers: a:1, b:2", "providers: [a:1, b:2]"},
		{"up", "nbd: [a:1, b:2]", "nbd: a:1,b:2"},
		{"provider", `keep_last: "50"`, "keep_last: 50"},
		{"up", `volumes: [{name: a, size: 1G, block_size: "4096"}, {name: b, size: 1G, block_size: 4K}]`, "volumes: [a:1G:4096, b:1G:4096]"},
		{"up", "scrub_every: 1d\nrpo: 5 min\nepoch: 30 sec", "scrub_every: 24h\nrpo: 5m\nepoch: 30s"},
		{"up", "takeover: On\nreplication: no", "takeover: true\nreplication: off"},
		{"up", "takeover: off\nreplication: Yes", ""},
		{"up", "iscsi: Off\nlending: no\nadmin_tls: true\nwrites: Cached", "iscsi: off\nlending: off\nadmin_tls: on\nwrites: cached"},
		{"up", "alerts: {rules: {capacity: {limit: 95}, quota: {limit: 5 %}}}", "alerts: {rules: {capacity: {limit: 0.95}, quota: {limit: 0.05}}}"},
		{"up", "alerts: {rules: {lag: {limit: 2m}, scrambled: {limit: 1K}}}", "alerts: {rules: {lag: {limit: 120}, scrambled: {limit: 1024}}}"},
		{"provider", "log_budget: 4G\nvolumes:", ""},
		{"up", "---", ""},
		{"up", "groups:\n- name: g\n  volumes: a:1G, b:2G", "groups: [{name: g, volumes: [a:1G, b:2G]}]"},
		{"up", "groups:\n- name: g\n  volumes:\n  - a: 1G\n  - {name: b, size: 1G, block_size: 4K}", "groups: [{name: g, volumes: [a:1G, b:1G:4096]}]"},
		{"up", "groups: g, h", "groups: [g, h]"},
		{"up", "keep_last: 0100\nreplicas: 01\ngroups: [{name: 007, weight: 010}, {name: h, <<: {weight: 09}}]",
			"keep_last: 100\nreplicas: 1\ngroups: [{name: '007', weight: 10}, {name: h, weight: 9}]"},
		{"up", "alerts: {rules: {lag: {limit: 060}}}", "alerts: {rules: {lag: {limit: 60}}}"},
		{"provider", "disk_places: []", "disk_places: [off]"},
		{"provider", "disk_places:\n# - /srv", "disk_places: [off]"},
		{"provider", "disk_places: No", "disk_places: [off]"},
		{"provider", "disk_places: /srv", "disk_places: [/srv]"},
		{"gateway", "disk_places: []", "disk_places: off"},
	} {
		got, err := load(t, tc[0], tc[1])
		want, wantErr := load(t, tc[0], tc[2])
		got.source, want.source = source{}, source{}
		if err != nil || wantErr != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%q is not read as %q: %v, %v", tc[1], tc[2], err, wantErr)
		}
	}
}

func TestRefusalsNameLineAndForm(t *testing.T) {
	for _, tc := range [][3]string{
		{"gateway", "encryption: {key_file: /k}", "line 2: encryption has no effect for weir gateway"},
		{"up", "limit: else 100Mbit; 00:00-24:00 1Mbit", `line 2: limit: invalid bandwidth limit: the rule "00:00-24:00 1Mbit" never applies`},
		{"up", "groups:\n- name: g\n  limit: 9Mbit; mon 1Mbit", `line 4: limit: invalid bandwidth limit: the rule "mon 1Mbit" never applies`},
		{"provider", "limit: 20Mbit", "line 2: limit has no effect for weir provider"},
		{"provider", "iscsi_portals: a.example:3260", "line 2: iscsi_portals has no effect"},
		{"provider", "volumes: [a:1G]", "line 2: volumes, disks and providers"},
		{"up", "serve_nbd: a:1", "line 2: serve_nbd has no effect for weir up"},
		{"up", "advertise: a:1", "line 2: advertise has no effect without listen"},
		{"up", "replicas: 3", "line 2: replicas has no effect without listen"},
		{"up", "join: a:1", "line 2: weir up has its own"},
		{"up", "s3: {region: x}", "line 2: s3 has no effect without url"},
		{"up", "iscsi:", "line 2: iscsi has no value: write iscsi: off"},
		{"up", "iscsi: a:99999", "line 2: iscsi:"},
		{"up", "limit: 20mbps", `line 2: limit: invalid bandwidth limit: "20mbps" is not a rate such as 20Mbit`},
		{"up", "limit_zone: Vienna", `line 2: limit_zone: "Vienna" is not a time zone such as Europe/Vienna`},
		{"gateway", "providers:\n  - a:1\n  - b", `line 4: providers: "b" is not HOST:PORT`},
		{"up", "certs: “/etc/weir”", "line 2: certs: the quotes"},
		{"up", "lending: all", "line 2: lending"},
		{"up", "sensitivity: high", "line 2: sensitivity"},
		{"up", "log_budget: 1M", "line 2: epoch bytes"},
		{"up", "replicas: -1", "line 2: replicas"},
		{"up", "volumes:\n  - a:1G\n  - a:2G", "line 4: volume a is named twice"},
		{"up", "s3:\n  url: http://a/bucket\n  local_max: 1M", "line 4: s3: local_max"},
		{"up", "s3:\n  url: ftp://a/bucket", "line 3: s3:"},
		{"up", "alerts:\n  webhooks:\n    - url: x", "line 4: alerts: webhook"},
		{"up", "alerts:\n  rules:\n    quota: {limit: 2}", "line 4: alerts: the limit of quota"},
		{"up", "admin_tls_key: /k", "line 2: admin TLS"},
		{"up", "\nname: \xe4", "UTF-8"},
		{"up", "name: *a", "unknown anchor"},
		{"provider", "listen: 0.0.0.0:8481", "line 2: listen: 0.0.0.0:8481 means all addresses"},
		{"up", "listen: :8481", "give advertise: HOST:PORT"},
		{"provider", "advertise: '[::]:8481'", "line 2: advertise"},
		{"up", "iscsi_portals: 0.0.0.0:3260", "line 2: iscsi_portals"},
	} {
		if _, err := load(t, tc[0], tc[1]); err == nil || !strings.Contains(err.Error(), tc[2]) {
			t.Errorf("%s with %q: %v, want %q", tc[0], tc[1], err, tc[2])
		}
	}
}

func TestBlame(t *testing.T) {
	missing := filepath.Join(t.TempDir(), "model")
	c, _ := load(t, "up", "model: "+missing)
	_, err := os.Stat(missing)
	if got := c.LocateError(err); !strings.Contains(got.Error(), "line 2: ") {
		t.Errorf("a file that line 2 names: %v", got)
	}
	c.SetByFlag("model")
	if got := c.LocateError(err); got != err {
		t.Errorf("a file that a flag names: %v", got)
	}
}

func TestParseDuration(t *testing.T) {
	const day = 24 * time.Hour
	for in, want := range map[string]time.Duration{
		"0":        0,
		"250ms":    time.Second / 4,
		"7d":       7 * day,
		"1.5 days": 36 * time.Hour,
		"2w":       14 * day,
		"1d 12h":   36 * time.Hour,
		"5 Min":    5 * time.Minute,
	} {
		if got, err := ParseDuration(in); err != nil || time.Duration(got) != want {
			t.Errorf("%q is %v, %v; want %v", in, got, err, want)
		}
	}

	for _, in := range []string{"", "30", "-1d", "1M", "1 month", "1,5h", "d", "1 2d", "99999999w"} {
		if got, err := ParseDuration(in); err == nil {
			t.Errorf("%q was read as %v", in, got)
		}
	}
}

func FuzzParseDuration(f *testing.F) {
	f.Add("1d 12 hours")
	f.Fuzz(func(t *testing.T, s string) {
		if d, err := ParseDuration(s); err == nil {
			if again, err := ParseDuration(d.String()); d < 0 || again != d {
				t.Errorf("%q is %v, which is %v, %v", s, d, again, err)
			}
		}
	})
}
