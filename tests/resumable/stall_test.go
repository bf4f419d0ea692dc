package resumable

import (
	"crypto/rand"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/weirstor/weir/tests/testenv"
)

// running is a command that runs in the background.
type running struct {
	*site
	cmd *exec.Cmd
	log string // the file that has its output
}

func (s *site) begin(c command) running {
	log, err := os.CreateTemp(s.dir, "command")
	s.must(err)
	defer log.Close()
	cmd := exec.CommandContext(s.Context(), s.binary, append(strings.Fields(c.words), "--data", s.path(c.at))...)
	cmd.Stdout, cmd.Stderr = log, log
	s.must(cmd.Start())
	s.Cleanup(func() { _ = cmd.Wait() }) // the test's context has killed it, or finish has waited
	return running{s, cmd, log.Name()}
}

func (r running) output() string {
	out, err := os.ReadFile(r.log)
	r.must(err)
	return string(out)
}

// says waits until the command has printed one line that names both the obstacle and the way out.
// It returns the next line.
func (r running) says(obstacle, wayOut string) (next string) {
	r.Helper()
	testenv.Eventually(r.T, "the command names "+obstacle, func() error {
		out := r.output()
		_, rest, found := strings.Cut(out, obstacle)
		if !found || !strings.HasSuffix(out, "\n") {
			return fmt.Errorf("it has printed:\n%s", out)
		}
		lines := strings.Split(rest, "\n")
		if !strings.Contains(lines[0], wayOut) || strings.Contains(out, `\x0a`) {
			r.Fatalf("the first line about %q lacks %q, or a line break is escaped:\n%s", obstacle, wayOut, out)
		}
		next = lines[1]
		return nil
	})

	testenv.Progress(r.T, "the command has named %q", obstacle)
	return next
}

func (r running) finish() {
	r.Helper()
	if err := r.cmd.Wait(); err != nil {
		r.Fatalf("%v:\n%s", err, r.output())
	}
	r.Log(r.output())
}

// buildBacklog gives a group of the home gateway writes that its bandwidth limit holds up for many
// minutes.
func (s *site) buildBacklog(group string) {
	s.weir(home, "volume create "+group+"/backlog 32M")
	s.weir(home, "disk add backlog raw "+s.path("standby/backlog.img"))
	s.weir(home, "wait backlog")
	s.weir(home, "group limit 512kbit "+group)
	v, err := s.daemons[home].Client.Volume(s.Context(), "backlog")
	s.must(err)
	content := make([]byte, v.Size)
	_, _ = rand.Read(content) // never fails
	s.must(os.WriteFile(s.path("backlog"), content, 0o600))
	s.tool("qemu-io", "-f", "raw", v.Attach.ISCSI, "-c", fmt.Sprint("write -s ", s.path("backlog"), " 0 ", v.Size))
}

// A cutover waits first for a slow link, and then for a node that is down. It names each obstacle,
// and then finishes.
//
//weir:extra
func TestStalledCutoverNamesItsObstacle(t *testing.T) {
	t.Parallel()
	s := newSite(t, "")
	s.addVolume()
	s.buildBacklog("main")
	s.weir(home, "migrate start")
	r := s.begin(command{home, "migrate cutover"})
	advised := r.says("the provider has not received all writes yet", "to see why, run:")
	s.weir(home, strings.TrimPrefix(advised, "  weir "))

	s.must(s.daemons[node].Stop())
	r.says("no provider has been reachable", "check the provider nodes and the link")
	s.restart(node)
	s.weir(home, "group limit unlimited")
	r.finish()
	s.must(standbyIsCurrent(s))
}

// A move waits for the backlog of the group that the volume joins.
//
//weir:extra
func TestStalledMoveNamesItsObstacle(t *testing.T) {
	t.Parallel()
	s := newSite(t, "")
	s.addVolume()
	s.weir(home, "group create other")
	s.buildBacklog("other")
	r := s.begin(command{home, "volume move ds --group other"})
	advised := r.says("the provider has not received all writes yet", "to see why, run:")
	s.weir(home, strings.TrimPrefix(advised, "  weir "))
	s.weir(home, "group limit unlimited other")
	r.finish()
	s.must(standbyIsCurrent(s))
}

// A restore waits for the writes of the present gateway, which a slow link holds up, and then for a
// node that is down.
//
//weir:extra
func TestStalledRestoreNamesItsObstacle(t *testing.T) {
	t.Parallel()
	s := newSite(t, "")
	s.addVolume()
	s.startGateway(standby)
	s.weir(node, "group grant gw1/main --to gw2")
	s.buildBacklog("main")
	r := s.begin(command{standby, "group restore main --from gw1/main"})
	r.says("waiting for the gateway that has it to send its last writes", "--force")

	s.must(s.daemons[node].Stop())
	r.says("is held up: no provider has been reachable", "check the provider nodes and the link")
	s.restart(node)
	s.weir(home, "group limit unlimited")
	r.finish()
	testenv.Eventually(t, "the group is restored", func() error { return s.verify([]check{heldBy(standby), servedAt(standby)}) })
}

// A file is in the way of the directory that an adoption fills.
//
//weir:extra
func TestStalledAdoptionNamesItsObstacle(t *testing.T) {
	t.Parallel()
	s := newSite(t, "")
	s.prepareAdoption()
	obstacle := s.path("gw2/groups/web.restoring")
	s.must(os.WriteFile(obstacle, nil, 0o600))
	r := s.begin(command{standby, s.protectVM() + " --adopt"})
	r.says(obstacle, "it continues when you have removed the cause")
	s.must(os.Remove(obstacle))
	testenv.Eventually(t, "the machine is adopted", func() error { return s.verify([]check{heldBy(standby), protectedAt(standby)}) })
}
