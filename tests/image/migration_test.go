package image

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const (
	serverMiB = 64
	password  = "correct horse 7" // as in the scenarios
	// setupLink matches the link on the screen of a new appliance. Its submatches are the console's
	// URL, the address and the token.
	setupLink = `set up at (https://([0-9.]+):8480)/\?token=(\w+)\n`
)

// TestFromTwoImagesToAMigratedServer joins two appliances, adopts the disk of a bootable server and
// adds a standby disk, with three forms. Linux hosts write to the volume at home, after a failover,
// and after the failback. After the cutover, the destination disk must equal what the last host has
// read, and must boot.
//
//weir:full-only
func TestFromTwoImagesToAMigratedServer(t *testing.T) {
	inSite(t, (*site).prepareGuests, func(s *site) {
		destination := s.write("destination.img", "")
		s.must(os.Truncate(destination, serverMiB<<20))
		standby := s.deploy("standby", *built)
		standby.disks = []string{destination}
		home := s.deploy("home", *built)
		home.disks = []string{filepath.Join(s.dir, "server.img")}
		standby.powerOn()
		home.powerOn()

		link := standby.sees(setupLink)
		standbyURL := link[1]
		join := s.browse(standbyURL, "set up the standby site", facts{"token": link[3]})
		link = home.sees(setupLink)
		const homeURL = "https://10.77.0.20:8480"

		s.browse(link[1], "set up the gateway", facts{
			"address": "10.77.0.20/24",
			"token":   link[3],
			"join":    join["token"],
		})

		steps := s.browse(homeURL, "adopt the server's disk, and add a standby disk", nil)
		if forms := len(s.run("cat", filepath.Join(s.dir, "forms"))); forms != 3 {
			t.Errorf("the standby disk is written after %d forms, want 3", forms)
		}

		s.onHost(steps, "record home")
		s.browse(homeURL, "see that the volume is safe", nil)
		standby.sees(`provider: ok, ` + standbyURL)
		home.sees(`gateway: ok, ` + homeURL)

		home.cutPower()
		standbySteps := s.browse(standbyURL, "fail over", nil)
		standbySteps["web.secret"] = steps["secret"]
		s.onHost(standbySteps, "record standby")
		home.powerOn()
		home.sees(`gateway: (degraded|failed), ` + homeURL)
		s.browse(standbyURL, "fail back", nil)
		s.browse(homeURL, "see that the volume is safe", nil)

		home.command("block_resize " + dataDrive + " 100G")
		s.browse(homeURL, "restart", nil)
		s.browse(homeURL, "see the capacity", facts{"gib": "100"})
		lastHost := s.onHost(steps, "record returned")

		s.browse(homeURL, "cut over", nil)
		s.browse(homeURL, "see no alert", nil)
		s.browse(standbyURL, "see no alert", nil)
		home.sees(`gateway: ok`)
		standby.sees(`provider: ok`)
		home.cutPower()
		standby.cutPower()

		if sum := strings.Fields(s.run("md5sum", destination))[0]; !strings.Contains(lastHost, sum) {
			t.Errorf("the destination disk has the hash %s, but the last host printed:\n%s", sum, lastHost)
		}

		s.bootServer(destination, "home standby returned")
	})
}
