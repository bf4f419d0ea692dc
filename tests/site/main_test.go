package site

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
	"strings"
	"syscall"
	"testing"

	"github.com/weirstor/weir/tests/testenv"
)

var (
	count     = flag.Int("operations", -1, "number of operations between the round trips; by default each one once, or a few with -short")
	trips     = flag.Int("round-trips", -1, "number of round trips; by default one of each kind, or 2 with -short")
	sanTrips  = flag.Int("volume-trips", -1, "number of round trips of attached volumes; by default one of each kind, or 1 with -short")
	accidents = flag.Int("accidents", -1, "number of random accidents; by default 20, or none with -short")
	repeats   = flag.Int("scenarios", -1, "number of runs of each scenario; by default 1, or none with -short")
	vmCount   = flag.Int("vms", 2, "number of VMs with which each sequence begins")
	patience  = flag.Duration("patience", testenv.WaitLimit, "time limit of each command and each wait")
	only      = flag.String("only", "", "regular expression for the names of the operations to apply")
	localCopy = flag.String("local-copy", "", "full or none; by default the mode changes at random")
	root      = flag.String("root", "", "absolute path of an unpacked distribution whose libvirt and QEMU are used")
	isolated  = flag.Bool("isolated", false, "set by the test when it has entered a network namespace of its own, which needs root")
)

// overlayRoot runs a command with the files of the distribution in $0 laid over /usr. It hides the
// installed modules of libvirt and QEMU, which other versions cannot load.
const overlayRoot = `
[ -x "$0/usr/sbin/libvirtd" ] || { echo "$0 has no libvirtd; run tests/nextclients.sh" >&2; exit 1; }
mount -t overlay -o "lowerdir=$0/usr:/usr" overlay /usr
for modules in "$0"/usr/lib/*/libvirt "$0"/usr/lib/*/qemu; do
	mount --bind "$modules" "${modules#"$0"}"
done
exec "$@" -root=
`

func TestMain(m *testing.M) {
	switch flag.Parse(); {
	case *root != "":
		restartIn("--mount", overlayRoot, *root)
	case !*isolated && os.Getuid() == 0:
		restartIn("--net", `ip link set lo up; exec "$@" -isolated`, "sh")
	}
	m.Run()
}

// restartIn replaces this process by a script in a new namespace. The script gets name as $0, and
// the test's command as its arguments.
func restartIn(namespace, script, name string) {
	unshare, err := exec.LookPath("unshare")
	if err == nil {
		err = syscall.Exec(unshare, append([]string{unshare, namespace, "sh", "-ec", script, name}, os.Args...), os.Environ())
	}
	log.Fatal(err)
}

// scenarios are the situations that need a site of their own, by the name of their subtest. Each is
// registered by its file.
var scenarios = map[string]func(*testing.T, *lab){}

// totals counts the work of all sequences.
type totals struct{ roundTrips, volumeTrips, restores, operations, kills, states, points, pauses, reasons int }

// amount returns the value of a flag, or its default for this tier.
func amount(flag *int, short, full int) int {
	switch {
	case *flag >= 0:
		return *flag
	case testing.Short():
		return short
	}
	return full
}

//weir:extra
func TestChangingSite(t *testing.T) {
	l := newLab(t)
	t.Log(l.first.Virsh(t, "version", "--daemon"))
	operationsLeft, tripsLeft := amount(count, 6, len(selected(operations))), amount(trips, 2, len(departures))
	if operationsLeft > 0 && len(selected(operations)) == 0 {
		t.Fatalf("no operation matches %q", *only)
	}

	sequences := max((operationsLeft+len(operations)-1)/len(operations), (tripsLeft+len(departures)-1)/len(departures))
	for n := range sequences {
		operations, trips := operationsLeft/(sequences-n), tripsLeft/(sequences-n)
		operationsLeft, tripsLeft = operationsLeft-operations, tripsLeft-trips
		t.Run(fmt.Sprint("sequence-", n+1), func(t *testing.T) { newSite(t, l).live(operations, trips) })
	}

	if n := amount(sanTrips, 1, len(sanDepartures)); n > 0 {
		t.Run("volumes", func(t *testing.T) {
			s := newSAN(t, l)
			for i := range n {
				s.roundTrip(sanDepartures[i%len(sanDepartures)])
			}
		})
	}

	if n := amount(accidents, 0, 20); n > 0 {
		t.Run("accidents", func(t *testing.T) { newStory(t, l).haveAccidents(n) })
	}

	for range amount(repeats, 0, 1) {
		for _, name := range slices.Sorted(maps.Keys(scenarios)) {
			t.Run(name, func(t *testing.T) { scenarios[name](t, l) })
		}
	}

	t.Logf("changing site: %+v", l.totals)
	l.first.logErrors(t)
}

// populate creates VMs on the source hosts in turn. The plan is drafted when only the first VM and
// its network are known.
func (s *site) populate(count int) {
	s.weir(node, "cluster", "defaults", "--standby", s.named("disks"))
	for _, h := range s.sources() {
		s.protectOn(h, "--all", "--every", "1h")
	}

	for i := range count {
		v := s.newVM(fmt.Sprint("vm", i+1), s.sources()[i%2])
		v.start()
		v.addDisk()
		if v.protectAll(); i == 0 {
			s.draftPlan(v)
		}
	}
}

// draftPlan sets the recovery plan once the first VM is protected.
func (s *site) draftPlan(first *vm) {
	first.settle()
	s.awaitOK()

	// Later VMs use bridges that the draft does not list yet.
	draft := strings.Replace(s.weir(node, "recovery", "new", plan), "other_networks: none", "other_networks: same", 1)
	s.weir(node, "recovery", "set", s.file("yaml", []byte(draft)))
}

// live spreads round trips evenly among random operations.
func (s *site) live(count, trips int) {
	s.populate(*vmCount)
	if v := s.anyVM(); count > 0 {
		v.periodic = s.rand.IntN(periodicStretch)
		v.protect()
	}

	kinds := s.rand.Perm(trips)
	chosen, done := selected(operations), 0
	var order []int
	for i := 0; i < count || done < trips; {
		if done < trips && i*trips >= (done+1)*count {
			s.roundTrip(departures[kinds[done]])
			done++
			continue
		}
		if i == len(order) {
			order = append(order, s.rand.Perm(len(chosen))...)
		}
		s.anyVM().apply(chosen[order[i]])
		i++
	}

	for _, v := range s.vms {
		if !v.template {
			v.start()
		}
		v.settle()
	}
}

func (h *host) logErrors(t *testing.T) {
	if log, err := os.ReadFile(filepath.Join(h.Dir, "libvirtd.log")); err == nil {
		counts := map[string]int{}
		for _, m := range regexp.MustCompile(`error : (.{0,130})`).FindAllSubmatch(log, -1) {
			counts[string(m[1])]++
		}
		for _, text := range slices.Sorted(maps.Keys(counts)) {
			t.Logf("libvirt logged %d times: %s", counts[text], text)
		}
	}
}
