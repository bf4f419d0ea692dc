package administrator

import (
	"flag"
	"fmt"
	"log"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"syscall"
	"testing"

	"github.com/weirstor/weir/appliance/machine/virt/virttest"
	"github.com/weirstor/weir/tests/testenv"
)

var (
	count       = flag.Int("operations", 0, "number of operations; by default each one once, or a few with -short")
	only        = flag.String("only", "", "regular expression for the names of the operations to apply")
	localCopy   = flag.String("local-copy", "", "full or none; by default the mode changes at random")
	unprotected = flag.Bool("unprotected", false, "leave Weir out, to check the test itself")
	root        = flag.String("root", "", "absolute path of an unpacked distribution whose libvirt and QEMU are used")
)

// overlayRoot runs a command with the files of the distribution in $0 laid over /usr. It hides the installed modules of libvirt and
// QEMU, which other versions cannot load.
const overlayRoot = `
[ -x "$0/usr/sbin/libvirtd" ] || { echo "$0 has no libvirtd; run tests/nextclients.sh" >&2; exit 1; }
mount -t overlay -o "lowerdir=$0/usr:/usr" overlay /usr
for modules in "$0"/usr/lib/*/libvirt "$0"/usr/lib/*/qemu; do
	mount --bind "$modules" "${modules#"$0"}"
done
exec "$@" -root=
`

func TestMain(m *testing.M) {
	if flag.Parse(); *root != "" {
		unshare, err := exec.LookPath("unshare")
		if err == nil {
			err = syscall.Exec(unshare, append([]string{unshare, "--mount", "--propagation", "private", "sh", "-ec", overlayRoot, *root}, os.Args...), os.Environ())
		}
		log.Fatal(err)
	}
	m.Run()
}

// totals counts the work of all sequences.
type totals struct{ operations, states, points, pauses, reasons int }

const shortCount = 6

//weir:extra
func TestRandomAdministrator(t *testing.T) {
	testenv.Need(t, "qemu-img", "qemu-io", "qemu-nbd")
	wanted := regexp.MustCompile(*only)
	chosen := slices.DeleteFunc(slices.Clone(operations), func(o operation) bool { return !wanted.MatchString(o.name) })
	if len(chosen) == 0 {
		t.Fatalf("no operation matches %q", *only)
	}
	left := len(chosen)
	if *count > 0 {
		left = *count
	} else if testing.Short() {
		left = shortCount
	}
	s := &site{home: virttest.Start(t), other: virttest.Start(t)}
	t.Log(s.home.Virsh(t, "version", "--daemon"))
	for n := 1; left > 0; n, left = n+1, left-len(operations) {
		t.Run(fmt.Sprint("sequence-", n), func(t *testing.T) {
			w := newWorld(t, s)
			var order []int
			for i := range min(left, len(operations)) {
				if i == len(order) {
					order = append(order, w.rand.Perm(len(chosen))...)
				}
				testenv.Progress(t, "%d: %s", i+1, chosen[order[i]].name)
				w.apply(chosen[order[i]])
			}
			w.start()
			w.settle()
			w.checkLaterVMs()
		})
	}
	t.Logf("random administrator: %+v", s.totals)
	if log, err := os.ReadFile(filepath.Join(s.home.Dir, "libvirtd.log")); err == nil {
		counts := map[string]int{}
		for _, m := range regexp.MustCompile(`error : (.{0,130})`).FindAllSubmatch(log, -1) {
			counts[string(m[1])]++
		}
		for _, text := range slices.Sorted(maps.Keys(counts)) {
			t.Logf("libvirt logged %d times: %s", counts[text], text)
		}
	}
}
