package firstboot

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/certs"
	"github.com/weirstor/weir/appliance/setup/service"
	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/raftstore/enroll"
)

var browserTime = time.Date(2030, time.May, 6, 9, 0, 0, 0, time.FixedZone("", 2*60*60))

const setsBrowserTime = "date --utc --set=2030-05-06T07:00:00Z"

func (b *bench) write(t *testing.T, path, text string) {
	t.Helper()
	must(t, service.WriteFile(filepath.Join(b.Root, path), 0o600, []byte(text)))
}

func TestSetClock(t *testing.T) {
	b := newBench(t)
	for _, wrong := range []time.Time{{}, time.Unix(0, 0), browserTime.AddDate(100, 0, 0)} {
		if err := b.SetClock(t.Context(), wrong); !errors.Is(err, api.ErrInvalid) {
			t.Errorf("%v: %v", wrong, err)
		}
	}

	must(t, b.SetClock(t.Context(), browserTime))
	b.write(t, synchronizedPath, "")
	if err := b.SetClock(t.Context(), browserTime); !errors.Is(err, api.ErrConflict) {
		t.Errorf("with a time server: %v", err)
	}
	if want := []string{setsBrowserTime, "hwclock --systohc --utc --noadjfile"}; !slices.Equal(b.ran, want) {
		t.Errorf("ran %q, want %q", b.ran, want)
	}
}

func TestReplaceTimeServers(t *testing.T) {
	b := runningNode(t)
	for _, wrong := range []string{"", "a b", "ntp.example:123", "fe80::1%a\nNTP=b"} {
		if err := b.ReplaceTimeServers(t.Context(), []string{wrong}); !errors.Is(err, api.ErrInvalid) {
			t.Errorf("%q: %v", wrong, err)
		}
	}

	must(t, b.ReplaceTimeServers(t.Context(), []string{"dc.corp.local", "10.0.0.1"}))
	if !slices.Contains(b.ran, "systemctl try-restart --no-block "+timesyncUnit) || slices.Contains(b.ran, "systemctl restart weir-provider.service") {
		t.Errorf("ran %q", b.ran)
	}

	b.boot(t)
	b.contains(t, timesyncPath, "NTP=dc.corp.local 10.0.0.1\n")

	reported := func(when string, want bool) {
		t.Helper()
		if strings.Contains(b.LastError(), "dc.corp.local") != want {
			t.Errorf("%s, the last error is %q", when, b.LastError())
		}
	}

	b.write(t, "proc/uptime", "20.51 3.00\n")
	reported("just after the boot", false)
	b.write(t, "proc/uptime", "200.51 3.00\n")
	reported("without a response", true)
	b.write(t, synchronizedPath, "")
	reported("after a response", false)

	must(t, b.ReplaceTimeServers(t.Context(), nil))
	if text := b.read(t, timesyncPath); strings.Contains(text, "NTP=") || len(b.Clock().TimeServers) > 0 {
		t.Errorf("after their removal, the time servers are %q, and the file has %q", b.Clock().TimeServers, text)
	}
}

// A join checks certificates, so the clock must be right by then.
func TestSetupSetsTheClockFirst(t *testing.T) {
	b := runningNode(t)
	b.Run = func(_ context.Context, args ...string) error {
		b.ran = append(b.ran, strings.Join(args, " "))
		return nil
	}

	must(t, b.Reopen(t.Context()))

	joined := false
	a := &Activation{
		Machine: b.Machine,
		WebDir:  webCertificate(t),
		Join: func(context.Context, string, string, string, []string) error {
			joined = true
			b.contains(t, timesyncPath, "NTP=10.0.0.1\n")
			if !slices.Contains(b.ran, setsBrowserTime) || !slices.Contains(b.ran, "systemctl restart "+timesyncUnit) {
				t.Errorf("before the join, ran %q", b.ran)
			}
			return errCut
		},
	}

	token, err := enroll.NewToken("gateway", nil, []string{"p1.example:8481"})
	must(t, err)

	in := api.SetupRequest{
		Role:        api.ApplianceGateway,
		Password:    "correct horse 7",
		JoinToken:   token.String(),
		DataDisk:    b.Disks()[1].ID,
		Time:        browserTime,
		TimeServers: []string{"10.0.0.1"},
	}

	p, err := a.Plan(t.Context(), in, Origin{LocalIP: "10.0.0.99"})
	must(t, err)
	if _, err := a.Apply(t.Context(), p); !joined {
		t.Fatalf("there was no join: %v", err)
	}
}

// webCertificate returns a directory that has a certificate for the set-up page.
func webCertificate(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	_, err := certs.OpenWeb(durable.Files{}, dir, []string{"localhost"}, time.Now())
	must(t, err)
	return dir
}
