package firstboot

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/weirstor/weir/admin/api"
)

const (
	timesyncUnit = "systemd-timesyncd.service"
	timesyncPath = "etc/systemd/timesyncd.conf.d/weir.conf"
	// synchronizedPath exists once a time server has responded since systemd-timesyncd started.
	synchronizedPath = "run/systemd/timesync/synchronized"

	timeServersMax = 16
	// timeServerGrace is the time after a boot during which a time server need not have responded.
	timeServerGrace = 2 * time.Minute
	// The clock can be set to the years from clockYearMin to clockYearMax. No release is older, and
	// hardware clocks store two digits.
	clockYearMin, clockYearMax = 2026, 2069
)

// Clock returns the present time and its source.
func (m *Machine) Clock() api.SystemClock {
	clock := api.SystemClock{Time: time.Now().UTC(), Synchronized: m.synchronized()}
	if s, err := m.currentSettings(); err == nil {
		clock.TimeServers = s.NTP
	}
	return clock
}

func (m *Machine) synchronized() bool { return exists(m.Root, synchronizedPath) }

func checkTime(t time.Time) error {
	if t.Year() < clockYearMin || t.Year() > clockYearMax {
		return refuse("time", "the time %s cannot be right; check the clock of your computer", t.UTC().Format(time.DateTime+" MST"))
	}
	return nil
}

// SetClock sets the system's clock and the hardware clock. It returns api.ErrConflict if a time
// server has set the clock, because that server would undo the change.
func (m *Machine) SetClock(ctx context.Context, to time.Time) error {
	if err := checkTime(to); err != nil {
		return err
	}

	if m.synchronized() {
		return api.Advise(fmt.Errorf("%w: a time server sets the clock of this appliance", api.ErrConflict),
			"if its time is wrong, correct that server, or enter another one")
	}

	m.Say("setting the clock from %s to %s", time.Now().UTC().Format(time.RFC3339), to.UTC().Format(time.RFC3339))
	if err := m.Run(ctx, "date", "--utc", "--set="+to.UTC().Format(time.RFC3339Nano)); err != nil {
		return err
	}
	if err := m.Run(ctx, "hwclock", "--systohc", "--utc", "--noadjfile"); err != nil { // some hypervisors have no hardware clock
		m.Say("the time lasts only until the next restart: %v", err)
	}
	return nil
}

func checkTimeServers(servers []string) error {
	if len(servers) > timeServersMax {
		return refuse("time_servers", "at most %d time servers can be given", timeServersMax)
	}
	for _, server := range servers {
		if net.ParseIP(server) == nil && !hostname.MatchString(server) {
			return refuse("time_servers", "the time server %q is neither a name nor an IP address", server)
		}
	}
	return nil
}

// ReplaceTimeServers puts other time servers into effect, and saves them durably. It does not wait
// for their response.
func (m *Machine) ReplaceTimeServers(ctx context.Context, servers []string) error {
	if err := checkTimeServers(servers); err != nil {
		return err
	}
	return m.change(ctx, func(s *Settings) error {
		s.NTP = servers
		return nil
	})
}

// applyTimeServers configures systemd-timesyncd, and restarts it if it is running with other
// servers.
func (m *Machine) applyTimeServers(ctx context.Context, s *Settings) error {
	path := filepath.Join(m.Root, timesyncPath)

	// A domain controller without an outside source exceeds the default root distance of 5 seconds.
	// The setting also applies to the servers that DHCP names.
	text := "[Time]\nRootDistanceMaxSec=30\n"
	if len(s.NTP) > 0 {
		servers := strings.Fields(strings.Join(s.NTP, " ")) // the zone of an address may contain line ends
		text += "NTP=" + strings.Join(servers, " ") + "\n"
	}

	old, _ := os.ReadFile(path)
	if string(old) == text {
		return nil
	}

	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		return err
	}
	if err := os.Chmod(path, 0o644); err != nil { // timesyncd is not root
		return err
	}

	// The first file of a boot has no servers to replace.
	if len(old) == 0 && len(s.NTP) == 0 {
		return nil
	}

	// At boot, the service starts after this program, which therefore must not wait for it.
	if err := m.Run(ctx, "systemctl", "try-restart", "--no-block", timesyncUnit); err != nil { // not a reason to keep the roles from starting
		m.Say("the time servers are used after the next restart: %v", err)
	}
	return nil
}

// awaitTimeServers gives the time servers a limited time to set the clock, before a set-up issues
// or checks certificates.
func (m *Machine) awaitTimeServers(ctx context.Context, s *Settings) {
	if len(s.NTP) == 0 {
		return
	}
	_ = m.Run(ctx, "systemctl", "restart", timesyncUnit) // after a failure in the former network, it would wait before the next attempt
	for end := time.Now().Add(m.Wait); !m.synchronized() && time.Now().Before(end); {
		if sleep(ctx, poll) != nil {
			return
		}
	}
}

// timeServerErrors reports time servers of which none has responded.
func (m *Machine) timeServerErrors(s *Settings) []string {
	if len(s.NTP) == 0 || m.synchronized() || m.uptime() < timeServerGrace {
		return nil
	}
	return []string{"no time server has responded yet (" + strings.Join(s.NTP, ", ") + "), so the clock may be wrong"}
}

func (m *Machine) uptime() time.Duration {
	text, _, _ := strings.Cut(attribute(m.Root, "proc/uptime"), ".")
	seconds, _ := strconv.Atoi(text)
	return time.Duration(seconds) * time.Second
}
