package systemd

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weirstor/weir/tests/testenv"
)

// exposureMax is ten times the worst score that systemd-analyze security may give a role; 100 is a service without any protection.
const exposureMax = "19"

// The roles' service units differ only in the role, are valid for systemd, and drop the privileges that they do not need.
func TestUnits(t *testing.T) {
	testenv.Need(t, "systemd-analyze")
	const folder = "../package/units"
	same := ""
	for role, is := range map[string]string{"up": "gateway and one-node provider", "gateway": "gateway", "provider": "provider node"} {
		path := filepath.Join(folder, "weir-"+role+".service")
		b, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		text := strings.Replace(string(b), "Description=Weir "+is+"\n", "", 1)
		text = strings.NewReplacer("weir "+role+" ", "weir ROLE ", "/"+role+".yaml", "/ROLE.yaml", "weir/"+role, "weir/ROLE").Replace(text)
		if same != "" && text != same {
			t.Errorf("%s is not as the others:\n%s\nwant\n%s", path, text, same)
		}
		same = text
		if out, err := exec.Command("systemd-analyze", "security", "--offline=true", "--no-pager", "--threshold="+exposureMax, path).CombinedOutput(); err != nil {
			t.Errorf("%s: %v\n%s", path, err, out)
		}
	}
}
