package system

import (
	"crypto/tls"
	"encoding/binary"
	"fmt"
	"net"
	"net/http"
	"os/exec"
	"testing"
	"time"

	"github.com/weirstor/weir/tests/testenv"
)

// timeServer answers SNTP (RFC 4330, section 4) at port 123 of this machine, which a guest reaches
// as 10.0.2.2, until the test ends.
func timeServer(t *testing.T) {
	t.Helper()
	testenv.NeedRoot(t, "mount file systems")
	c, err := net.ListenPacket("udp", "127.0.0.1:123")
	if err != nil {
		t.Fatal(err)
	}

	ended := make(chan struct{})
	go func() {
		defer close(ended)
		q := make([]byte, 512)
		for {
			n, from, err := c.ReadFrom(q)
			if err != nil {
				return
			}
			if n >= 48 {
				_, _ = c.WriteTo(timeAnswer(q[:48], time.Now()), from) // the client retries if a reply is lost
			}
		}
	}()

	t.Cleanup(func() {
		_ = c.Close()
		<-ended
	})
}

func timeAnswer(q []byte, now time.Time) []byte {
	const since1900 = 2208988800 // seconds from 1900 to 1970
	stamp := uint64(now.Unix()+since1900)<<32 | uint64(now.Nanosecond())<<32/1e9
	a := make([]byte, 48)
	a[0], a[1], a[2], a[3] = 4<<3|4, 1, 6, 0xec // version 4, server; stratum 1; 64 s poll interval; microsecond precision
	copy(a[12:], "LOCL")
	binary.BigEndian.PutUint64(a[16:], stamp)
	copy(a[24:32], q[40:48])
	binary.BigEndian.PutUint64(a[32:], stamp)
	binary.BigEndian.PutUint64(a[40:], stamp)
	return a
}

// TestApplianceSetsItsClock boots an appliance whose clock is a day behind. It must set the clock
// from the time server in its seed, whose name is below .local.
//
//weir:full-only
func TestApplianceSetsItsClock(t *testing.T) {
	image := applianceImage(t)
	testenv.Need(t, "dnsmasq")
	timeServer(t)
	ctx := testContext(t, 20*time.Minute)
	page := testenv.Address(t)
	m := newMachine(t, image, map[int]string{8480: page})
	m.late, m.calls = 24*time.Hour, true
	m.run(t, exec.CommandContext(ctx, "dnsmasq", "--keep-in-foreground", "--conf-file=/dev/null", "--pid-file=", "--no-resolv", "--no-hosts",
		"--listen-address=127.0.0.1", "--bind-interfaces", "--local=/local/", "--host-record=time.corp.local,10.0.2.2"))
	m.seed(t, ctx, "weir:\n  format_data_disk: true\n  network: {address: 10.0.2.15/24, dns: [10.0.2.2]}\n  ntp: [time.corp.local]\n"+
		"  roles:\n    up: {admin: \"0.0.0.0:8480\"}\n")
	m.boot(t, ctx)

	h := http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true}, Timeout: 10 * time.Second}
	waits(t, ctx, "the appliance knows what time it is", func() error {
		r, err := h.Get("https://" + page + "/healthz")
		if err != nil {
			return err
		}
		_ = r.Body.Close()
		says, err := http.ParseTime(r.Header.Get("Date"))
		if err == nil && time.Since(says).Abs() > time.Minute {
			err = fmt.Errorf("it says %v", says)
		}
		return err
	})
}
