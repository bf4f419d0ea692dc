package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/weirstor/weir/tests/suite"
	"github.com/weirstor/weir/tests/testenv"
)

// roleVariable makes this test binary act as the test that a job runs, or as one of that test's
// child processes.
const roleVariable = "WEIR_RUNNER_TEST_ROLE"

func TestMain(m *testing.M) {
	if os.Getenv(roleVariable) != "" {
		matches := func(pattern, name string) (bool, error) { return regexp.MatchString(pattern, name) }
		testing.Main(matches, []testing.InternalTest{{Name: "TestSubject", F: actInRole}}, nil, nil)
	}
	os.Exit(m.Run())
}

// actInRole is the body of TestSubject, which exists only in the processes that the other tests
// start.
func actInRole(t *testing.T) {
	switch os.Getenv(roleVariable) {
	case "fail":
		t.Fatalf("wrong content with seed %s", os.Getenv(testenv.SeedVariable))
	case "skip":
		t.Run("mount", func(t *testing.T) { t.Skip("needs root to mount") })
		t.Log("an unrelated message")
	case "exit":
		syscall.Exit(0)
	case "mount":
		if err := errors.Join(syscall.Mount("weir-test", "mnt", "tmpfs", 0, ""), os.WriteFile("mnt/file", nil, 0o600)); err != nil {
			t.Fatal(err)
		}
	case "hang":
		startChildren(t)
		blockInTest()
	case "child":
		fmt.Println("ready")
		blockInChild()
	}
}

//go:noinline
func blockInTest() { time.Sleep(time.Hour) }

//go:noinline
func blockInChild() { time.Sleep(time.Hour) }

// startChildren starts two Go programs, one that logs to a file and one that logs to a pipe, and a
// detached program that is not written in Go.
func startChildren(t *testing.T) {
	log, err := os.Create("child.log")
	if err != nil {
		t.Fatal(err)
	}

	toFile, toPipe := exec.Command(os.Args[0], "-test.run=TestSubject"), exec.Command(os.Args[0], "-test.run=TestSubject")
	toFile.Stderr, toPipe.Stderr = log, new(strings.Builder)

	for _, child := range []*exec.Cmd{toFile, toPipe} {
		child.Env = append(os.Environ(), roleVariable+"=child")
		child.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
		out, err := child.StdoutPipe()
		if err := errors.Join(err, child.Start()); err != nil {
			t.Fatal(err)
		}
		if _, err := out.Read(make([]byte, 10)); err != nil {
			t.Fatal(err)
		}
	}

	if err := exec.Command("setsid", "--fork", "sleep", "3600").Run(); err != nil {
		t.Fatal(err)
	}
}

func TestPlan(t *testing.T) {
	packages := []*suite.Package{
		{
			Path:       "intercept",
			Concurrent: true,
			Tests:      []suite.Test{{Name: "TestA"}, {Name: "TestB", Tier: suite.FullOnly}},
		},
		{Path: "tests/system", Tests: []suite.Test{{Name: "TestC"}}},
	}

	for args, want := range map[string][]string{
		"":                     {"-seed 1 -run '^TestC$' ./tests/system", "-seed 1 -run '^TestA$' ./intercept"},
		"-extra":               {"-extra -race=true -seed 1 -run '^TestA$' ./intercept"},
		"-race":                {"-extra -race=true -seed 1 -run '^TestA$' ./intercept"},
		"-soak -seed 5 -run A": {"-soak -seed 5 -run '^TestA$' ./intercept"},
		"-full -seed 5 -run A": {"-full -race=false -seed 5 -run '^TestA$' ./intercept", "-full -race=true -seed 5 -run '^TestA$' ./intercept"},
		"-full -race=false -seed 5 -run B -count 2": {"-full -race=false -seed 5 -run '^TestB$' ./intercept", "-full -race=false -seed 6 -run '^TestB$' ./intercept"},
		"-run A ./... -- -n=a;b":                    {"-seed 1 -run '^TestA$' ./intercept -- '-n=a;b'"},
	} {
		opt, err := parseFlags(strings.Fields(args))
		if err != nil {
			t.Fatal(err)
		}

		jobs, _ := plan(packages, opt)
		var got []string
		for _, j := range jobs {
			got = append(got, strings.TrimPrefix(j.repeatCommand(), "go run ./tests/runner "))
		}

		if !slices.Equal(got, want) {
			t.Errorf("%q: got %q, want %q", args, got, want)
		}
	}
}

func TestContradictoryFlagsAreRefused(t *testing.T) {
	for _, args := range []string{"-resume", "-extra -resume", "-full -extra", "-full -soak", "-full -resume -seed 3"} {
		if _, err := parseFlags(strings.Fields(args)); err == nil {
			t.Errorf("%q is accepted", args)
		}
	}
}

// subject returns a job that runs TestSubject in a role, in a new working directory.
func subject(t *testing.T, role string) *job {
	t.Helper()
	binary, err := os.Executable()
	t.Chdir(t.TempDir())
	t.Setenv(roleVariable, role)

	if err := errors.Join(err, os.MkdirAll(logDir, 0o755)); err != nil {
		t.Fatal(err)
	}

	return &job{
		pkg:       &suite.Package{Path: "."},
		name:      "TestSubject",
		race:      true,
		seed:      7,
		hangLimit: time.Minute,
		binary:    binary,
	}
}

func printed(t *testing.T, j *job) string {
	var out strings.Builder
	r := newReport(&out, []*job{j}, 0)
	schedule(t.Context(), []*job{j}, 2, r.add)
	r.summarize()
	return out.String()
}

func TestReport(t *testing.T) {
	for role, want := range map[string]string{
		"fail": `(?s)wrong content with seed 7.*Slowest tests.*wrong content with seed 7.*0 passed, 1 failed, 0 skipped\n\nFAIL \. TestSubject.*` +
			`repeat: go run ./tests/runner -seed 7 -run '\^TestSubject\$' \./\.\n$`,
		"skip": `(?s)Skipped: needs root to mount\n  \. TestSubject/mount\n.*1 passed, 0 failed, 0 skipped\n$`,
		"exit": `0 passed, 1 failed`,
	} {
		t.Run(role, func(t *testing.T) {
			if got := printed(t, subject(t, role)); !regexp.MustCompile(want).MatchString(got) {
				t.Errorf("the report does not match %s:\n%s", want, got)
			}
		})
	}
}

func TestExcerptHasTheCause(t *testing.T) {
	daemonLog := strings.Repeat("        level=INFO msg=ready\n", 500)
	for cause, output := range map[string]string{
		"weir: conflict":      daemonLog + "        weir: conflict\n        FAIL: testdata/a.txtar:7: exit code 5\n" + daemonLog,
		"panic: out of range": "    a_test.go:1: started\npanic: out of range\n" + daemonLog,
		"a_test.go:2: wrong": "=== RUN   TestA/bad\n    a_test.go:2: wrong\n" + daemonLog + strings.Repeat("    a_test.go:3: progress: next\n", 20) +
			"=== RUN   TestA/good\n" + strings.Repeat("    a_test.go:4: right\n", 20) +
			"--- FAIL: TestA (1s)\n    --- FAIL: TestA/bad (1s)\n    --- PASS: TestA/good (1s)\n",
	} {
		if got := excerpt(slices.Collect(strings.Lines(output))); !slices.Contains(got, cause) || len(got) > excerptLines {
			t.Errorf("want a short excerpt with %q, got %q", cause, got)
		}
	}
}

func TestTestThatDoesNotExistFails(t *testing.T) {
	j := subject(t, "skip")
	j.name = "TestMisspelled"
	if r := j.run(t.Context()); r.err == nil {
		t.Error("a job that ran no test passed")
	}
}

func TestMountsOfATestArePrivate(t *testing.T) {
	testenv.NeedRoot(t, "mount file systems")
	j := subject(t, "mount")
	if err := os.Mkdir("mnt", 0o700); err != nil {
		t.Fatal(err)
	}
	if r := j.run(t.Context()); r.err != nil {
		t.Fatal(r.err)
	}
	if _, err := os.Stat("mnt/file"); err == nil {
		t.Errorf("the test's mount is visible outside it; unmounting: %v", syscall.Unmount("mnt", 0))
	}
}

func TestHungTestEndsWithAllStacks(t *testing.T) {
	j := subject(t, "hang")
	j.hangLimit = 10 * time.Second // The children must have started by then, also on a busy machine.

	got := printed(t, j)
	for want, times := range map[string]int{
		"runner.blockInTest(":           1,
		"runner.blockInChild(":          2,
		": sleep 3600":                  1,
		"TestSubject with seed 7: hung": 1,
	} {
		if n := strings.Count(got, want); n != times {
			t.Errorf("%q appears %d times, want %d:\n%s", want, n, times, got)
		}
	}

	for _, m := range regexp.MustCompile(`=== process (\d+)`).FindAllStringSubmatch(got, -1) {
		pid, _ := strconv.Atoi(m[1])
		testenv.Until(t, "process "+m[1]+" has ended", func() bool { return !process(pid).alive() })
	}
}

func TestScanSignalsProgress(t *testing.T) {
	for line, want := range map[string]int{
		"=== RUN   TestA/b\n":                                   1,
		"    a_test.go:1: progress: round 2\n":                  1,
		"    a_test.go:1:     b_test.go:2: progress: round 2\n": 1,
		"    a_test.go:1: still waiting\n":                      0,
	} {
		progress := make(chan struct{}, 1)
		if scan(strings.NewReader(line), progress); len(progress) != want {
			t.Errorf("%q: %d signals, want %d", line, len(progress), want)
		}
	}
}

func TestPackagesWithOneNameGetSeparateBinaries(t *testing.T) {
	var jobs []*job
	for _, path := range []string{"intercept/fair", "replicate/fair", "intercept/wal", "intercept/fair"} {
		jobs = append(jobs, &job{pkg: &suite.Package{Path: path}})
	}
	all := batches(jobs)
	if len(all) != 2 || jobs[0].binary == jobs[1].binary || jobs[0].binary != jobs[3].binary || filepath.Base(jobs[2].binary) != "wal.test" {
		t.Errorf("%d batches, with the binaries %s, %s, %s and %s", len(all), jobs[0].binary, jobs[1].binary, jobs[2].binary, jobs[3].binary)
	}
}
