package system

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// standIns replace programs that would contact another machine or change this one. Some record
// their arguments in $CALLS. QEMU is the real program: it opens its disks, lists them and exits.
var standIns = map[string]string{
	"ssh": `for last; do :; done; exec sh -c "$last"`,
	// systemd.service(5), "Command lines": ${NAME} is replaced, and $$ is one $.
	"systemd-run": `shift 4; for a; do shift; set -- "$@" "$(printf %s "$a" | sed -E 's/\$(\$)|\$\{[a-z]*\}/\1/g; s/cache=none$/cache=unsafe/')"; done
		printf 'info block\nquit\n' | qemu-system-x86_64 -S -nodefaults -monitor stdio "$@"`,
	"fsfreeze":  noteCall,
	"systemctl": noteCall,
	"dmsetup":   noteCall,
	"sync":      "",
	"runuser":   "",
}

const noteCall = `printf '%s\0' "$@" >>"$CALLS"`

// runExample returns an example's output and the arguments that the stand-ins recorded.
func runExample(t *testing.T, ctx context.Context, env []string, command ...string) (out string, calls []string, err error) {
	t.Helper()
	dir := t.TempDir()
	for name, script := range standIns {
		if err := os.WriteFile(filepath.Join(dir, name), []byte("#!/bin/sh\n"+script+"\n"), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	out, err = harness.Run(ctx, slices.Concat([]string{"env", "-C", dir, "PATH=" + dir + ":" + os.Getenv("PATH"), "CALLS=calls"}, env, command)...)
	noted, _ := os.ReadFile(filepath.Join(dir, "calls")) // the file is missing if there was no call
	return out, strings.FieldsFunc(string(noted), func(r rune) bool { return r == 0 }), err
}

// TestExamplesKeepText runs each packaged example with names that contain spaces, quotes, commands,
// commas and newlines.
func TestExamplesKeepText(t *testing.T) {
	testenv.Need(t, "qemu-system-x86_64")
	ctx := testContext(t, 2*time.Minute)
	root, err := harness.Root()
	if err != nil {
		t.Fatal(err)
	}

	examples, err := filepath.Glob(filepath.Join(root, "appliance", "package", "examples", "*"))
	if err != nil || len(examples) == 0 {
		t.Fatal(examples, err)
	}

	dir := t.TempDir()
	mount := filepath.Join(dir, oddName+" 1\necho x\n")
	mounts := "MOUNTS=" + dir + " " + strings.NewReplacer(" ", `\040`, "\n", `\012`, `\`, `\134`).Replace(mount)
	for _, example := range examples {
		name := filepath.Base(example)
		calls := func(hook string, want ...string) {
			if _, got, err := runExample(t, ctx, []string{"WEIR_HOOK=" + hook, mounts, "SOURCE=" + mount}, example); err != nil || !slices.Equal(got, want) {
				t.Errorf("%s as %s: %q, want %q; %v", name, hook, got, want, err)
			}
		}

		switch name {
		case "freeze-fsfreeze", "freeze-postgresql":
			calls("freeze", "--freeze", dir, "--freeze", mount)
			calls("thaw", "--unfreeze", dir, "--unfreeze", mount)
		case "quiesce-fsfreeze":
			calls("quiesce", "--freeze", dir, "--freeze", mount)
		case "quiesce-postgresql":
			calls("quiesce", "stop", "postgresql")
		case "start-qemu": // disk paths contain no newlines
			a, b := filepath.Join(dir, oddName), filepath.Join(dir, "`echo b`,readonly=on ")
			run(t, ctx, "truncate", "-s", "1M", a, b)
			out, _, err := runExample(t, ctx, []string{"MEMORY=16", "WEIR_NBD=", "WEIR_DISKS=a=" + a + "\nb=" + b}, example)
			if err != nil {
				t.Error(err)
			}
			wants(t, out, a+" (raw)", b+" (raw)")
		case "weir-mirror":
			if _, got, _ := runExample(t, ctx, nil, example, "status", mount); !slices.Equal(got, []string{"table", mount}) {
				t.Errorf("%s status: %q", name, got)
			}
			if _, got, err := runExample(t, ctx, nil, example, "dm", mount, mount); err == nil || len(got) > 0 {
				t.Errorf("%s takes a name that does not fit a table: %q, %v", name, got, err)
			}
		default:
			t.Errorf("example %s is not run here", name)
		}
	}
}
