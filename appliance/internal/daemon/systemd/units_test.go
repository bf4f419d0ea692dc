package systemd

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weirstor/weir/tests/testenv"
)

// exposureMax is ten times the worst score that systemd-analyze security may give a role; 100 is a
// service without any protection.
var exposureMax = map[string]string{"up": "19", "provider": "19", "gateway": "25"}

// withoutPair removes from the gateway's unit the rights with which a pair moves its service
// address.
var withoutPair = strings.NewReplacer("CAP_NET_ADMIN CAP_NET_RAW\n", "\n", " AF_PACKET\n", "\n",
	"# A pair of gateways needs these capabilities and AF_PACKET to move its service address.\n", "")

// platformPaths is in the unit of the node, which starts machines with their own TPMs and firmware.
const platformPaths = "# These are for the TPMs and the firmware of machines. Writing there also needs the capability that weir setup adds.\n" +
	"ReadWritePaths=-/var/lib/libvirt/swtpm -/var/lib/libvirt/boot\n"

// The roles' service units differ only in the role and the rights above, are valid for systemd, and
// drop the privileges that they do not need.
func TestUnits(t *testing.T) {
	testenv.Need(t, "systemd-analyze")

	const folder = "../../../package/units"
	same := ""
	for role, is := range map[string]string{
		"up":       "gateway and one-node provider",
		"gateway":  "gateway",
		"provider": "provider node",
	} {
		path := filepath.Join(folder, "weir-"+role+".service")
		b, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}

		text := strings.Replace(string(b), "Description=Weir "+is+"\n", "", 1)
		text = strings.NewReplacer("weir "+role+" ", "weir ROLE ", "/"+role+".yaml", "/ROLE.yaml", "weir/"+role, "weir/ROLE").Replace(text)
		if role == "gateway" {
			if n := strings.Count(text, "=CAP_NET_ADMIN CAP_NET_RAW\n") + strings.Count(text, " AF_PACKET\n"); n != 3 {
				t.Errorf("%s has %d of the 3 settings that a pair needs", path, n)
			}
			text = withoutPair.Replace(text)
		} else if role == "provider" {
			text = strings.Replace(text, platformPaths, "", 1)
		}

		if same != "" && text != same {
			t.Errorf("%s is not as the others:\n%s\nwant\n%s", path, text, same)
		}

		same = text
		if out, err := exec.Command("systemd-analyze", "security", "--offline=true", "--no-pager", "--threshold="+exposureMax[role], path).CombinedOutput(); err != nil {
			t.Errorf("%s: %v\n%s", path, err, out)
		}
	}
}
