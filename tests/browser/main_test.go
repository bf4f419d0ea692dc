package browser

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// weirBinary is the path of the program under test.
var weirBinary string

func TestMain(m *testing.M) {
	var err error
	if weirBinary, err = harness.Build(context.Background()); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(m.Run())
}

// need skips the test, or fails it where tools are required, unless everything is installed.
func need(t *testing.T, programs ...string) {
	t.Helper()
	testenv.Need(t, append([]string{"node", "chromium"}, programs...)...)
	if _, err := os.Stat("node_modules/playwright-core"); err != nil {
		testenv.Missing(t, "needs the packages of tests/browser/package-lock.json: run tests/install.sh")
	}
}

// start starts a process of ours that has to end properly when the test does.
func start(t *testing.T, ctx context.Context, name string, args ...string) *harness.Daemon {
	t.Helper()
	dir := t.TempDir()
	d, err := harness.Spec{
		Binary: weirBinary,
		Args:   args,
		Data:   filepath.Join(dir, name),
		Log:    filepath.Join(dir, name+".log"),
	}.Start(ctx)
	if err != nil {
		t.Fatal(err)
	}

	t.Cleanup(func() {
		if d.Alive() {
			if err := d.Stop(); err != nil {
				t.Error(err)
			}
		}
		if t.Failed() {
			t.Logf("log of weir %s:\n%s", args[0], d.LogTail())
		}
	})
	return d
}

func kill(t *testing.T, d *harness.Daemon) {
	if err := d.Kill(); err != nil {
		t.Error(err)
	}
}

// setupURL returns a link that creates a daemon's first user.
func setupURL(t *testing.T, d *harness.Daemon) string {
	t.Helper()
	link, err := client.Do(t.Context(), d.Client, calls.CreateSetupLink, calls.None{})
	if err != nil {
		t.Fatal(err)
	}
	return link.URL
}

// line is what a scenario says.
type line struct {
	Step    string  `json:"step"`
	Error   string  `json:"error"`
	Note    string  `json:"note"`
	Ask     string  `json:"ask"`
	Seconds float64 `json:"seconds"`

	Offer  string `json:"offer"`  // a sentence and the commands below it
	Origin string `json:"origin"` // of the page that has the offer
	Follow string `json:"follow"` // some words of the step to run
	Type   string `json:"type"`   // the answer to that step's question
}

// play runs a scenario with facts as its input.
func play(t *testing.T, ctx context.Context, scenario string, facts map[string]any) {
	t.Helper()
	playWith(t, ctx, scenario, facts, nil)
}

// playWith is play for a scenario that asks the test for actions by their names, and waits for
// each.
func playWith(t *testing.T, ctx context.Context, scenario string, facts map[string]any, actions map[string]func()) {
	t.Helper()
	playAdvised(t, ctx, scenario, facts, nil, actions)
}

// playAdvised is playWith for a scenario that must run the commands that its pages offer, unless
// advice is nil.
func playAdvised(t *testing.T, ctx context.Context, scenario string, facts map[string]any, advice *consoles,
	actions map[string]func()) {
	t.Helper()
	shots := filepath.Join("..", "..", "build", "browser", scenario)
	if err := os.MkdirAll(shots, 0o755); err != nil {
		t.Fatal(err)
	}

	facts["shots"] = shots
	facts["advised"] = advice != nil
	text, err := json.Marshal(facts)
	if err != nil {
		t.Fatal(err)
	}

	cmd := exec.CommandContext(ctx, "node", "scenarios/"+scenario+".mjs")
	cmd.Env = append(os.Environ(), "WEIR_SCENARIO="+string(text))
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) } // the scenario closes its browser
	cmd.WaitDelay = 20 * time.Second
	cmd.Stderr = os.Stderr

	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}

	answers, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}

	steps := 0
	for sc := bufio.NewScanner(out); sc.Scan(); {
		var l line
		if err := json.Unmarshal(sc.Bytes(), &l); err != nil {
			t.Logf("%s: %s", scenario, sc.Text())
			continue
		}

		if l.Offer != "" || l.Follow != "" {
			advice.handle(l)
			if l.Follow != "" {
				fmt.Fprintln(answers)
			}
			continue
		}

		if l.Ask != "" {
			actions[l.Ask]()
			testenv.Progress(t, "%s", l.Ask)
			fmt.Fprintln(answers)
			continue
		}

		if l.Step == "" {
			t.Logf("%s: %s", scenario, l.Note)
			continue
		}

		steps++
		t.Run(l.Step, func(t *testing.T) {
			t.Logf("%.1f s", l.Seconds)
			if l.Error != "" {
				t.Error(l.Error)
			}
		})
	}

	if err := cmd.Wait(); err != nil && !t.Failed() {
		t.Errorf("scenario %s: %v", scenario, err)
	}
	if steps == 0 {
		t.Errorf("scenario %s did nothing", scenario)
	}
}
