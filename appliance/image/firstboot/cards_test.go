package firstboot

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// attachCards replaces the network cards with eth0, eth1 and so on.
func (b *bench) attachCards(t *testing.T, macs ...string) {
	t.Helper()
	must(t, os.RemoveAll(filepath.Join(b.Sys, "class/net")))
	for i, mac := range macs {
		dir := filepath.Join(b.Sys, "class/net", "eth"+string(rune('0'+i)))
		must(t, os.MkdirAll(dir+"/device", 0o755))
		must(t, os.WriteFile(dir+"/address", []byte(mac), 0o600))
	}
}

// wantAddresses checks the static address of each card, both on the pages and in the files of
// systemd-networkd.
func (b *bench) wantAddresses(t *testing.T, want ...string) {
	t.Helper()
	var shown []string
	for _, card := range b.Cards() {
		shown = append(shown, card.Address)
		unit := "etc/systemd/network/09-weir-" + strings.ReplaceAll(card.MAC, ":", "") + ".network"
		if card.Address != "" {
			b.contains(t, unit, "MACAddress="+card.MAC+"\n")
			b.contains(t, unit, "Address="+card.Address+"\n")
		} else if exists(b.Root, unit) {
			t.Errorf("%s is shown with DHCP, but has the file %s", card.Name, unit)
		}
	}

	if !slices.Equal(shown, want) {
		t.Errorf("the cards have the addresses %q, want %q", shown, want)
	}
}

func TestReplacedCards(t *testing.T) {
	const (
		mac0, mac1    = "52:54:00:00:00:00", "52:54:00:00:00:01"
		new0, new1    = "00:15:5d:00:00:0a", "00:15:5d:00:00:0b"
		first, second = "10.0.0.5/24", "10.0.1.5/24"
	)

	for name, c := range map[string]struct {
		macs, want []string
		unused     string
	}{
		"swapped":              {[]string{mac1, mac0}, []string{second, first}, ""},
		"one replaced":         {[]string{new0, mac1}, []string{first, second}, ""},
		"both replaced":        {[]string{new0, new1}, []string{first, second}, ""},
		"replaced and renamed": {[]string{mac1, new0}, []string{second, first}, ""},
		"one added":            {[]string{new0, mac0, mac1}, []string{"", first, second}, ""},
		"one removed":          {[]string{mac1}, []string{second}, first},
		"two candidates":       {[]string{mac1, new0, new1}, []string{second, "", ""}, first},
	} {
		t.Run(name, func(t *testing.T) {
			b := runningNode(t)
			must(t, b.ReplaceNetwork(t.Context(), twoCards))
			b.attachCards(t, c.macs...)
			b.boot(t)
			b.wantAddresses(t, c.want...)

			if shown := b.Status(t.Context()).LastError; (shown == "") != (c.unused == "") || !strings.Contains(shown, c.unused) {
				t.Errorf("the screen shows the error %q, want one about the address %q", shown, c.unused)
			}

			must(t, b.ReplaceNetwork(t.Context(), b.Cards()))
			b.wantAddresses(t, c.want...)
			if shown := b.LastError(); shown != "" {
				t.Errorf("after the network is saved again: %s", shown)
			}
		})
	}
}

// The set-up starts before udev has loaded the drivers.
func TestReplacedCardAppearsLate(t *testing.T) {
	b := runningNode(t)
	must(t, b.ReplaceNetwork(t.Context(), twoCards[1:]))
	b.attachCards(t)

	run := b.Run
	b.Run = func(ctx context.Context, args ...string) error {
		if args[0] == "udevadm" {
			b.attachCards(t, "00:15:5d:00:00:0a")
		}
		return run(ctx, args...)
	}

	b.boot(t)
	b.wantAddresses(t, "10.0.0.5/24")
}

func TestCardsInBootSettings(t *testing.T) {
	for card, found := range map[string]bool{
		"mac: 00:15:5D:01:02:04": true,
		"mac: 00-15-5D-01-02-04": true,
		"mac: 00155D010204":      true,
		"mac: 00:15:5d:09:09:09": false,
		"name: ens192":           false,
	} {
		t.Run(card, func(t *testing.T) {
			b := newBench(t)
			b.disk(t, "vdb", 1<<30)
			b.attachCards(t, "00:15:5d:01:02:04")
			b.attachSettings(t, "weir: {format_data_disk: true, roles: {up: {}}, cards: [{"+card+", address: 192.0.2.5/24}]}", "instance-id: one")
			_, err := b.Setup(t.Context())
			must(t, err)

			if found {
				b.wantAddresses(t, "192.0.2.5/24")
			} else {
				b.wantAddresses(t, "")
			}

			if reported := strings.Contains(b.LastError(), "there is no network card"); reported == found {
				t.Errorf("the last error is %q", b.LastError())
			}
		})
	}
}
