package daemon

import (
	"context"
	"fmt"
	"os/exec"
	"syscall"
)

const ownerOnlyMask = 0o077

// startMask is the umask that KeepFilesPrivate has replaced.
var startMask = ownerOnlyMask

// KeepFilesPrivate makes all files and folders that the process makes from now on its user's alone, also those of libraries that
// leave the mode to the umask. A daemon calls it once, before anything else.
func KeepFilesPrivate() { startMask = syscall.Umask(ownerOnlyMask) }

// HookCommand runs a hook with the umask that the daemon was started with: what it makes may be meant for others, such as a
// hypervisor. Only a shell can set that for one child; without one the hook has the daemon's.
func HookCommand(ctx context.Context, path string) *exec.Cmd {
	const shell = "/bin/sh"
	_, noShell := exec.LookPath(shell)
	_, noProgram := exec.LookPath(path)
	if startMask == ownerOnlyMask || noShell != nil || noProgram != nil {
		return exec.CommandContext(ctx, path)
	}
	return exec.CommandContext(ctx, shell, "-c", fmt.Sprintf(`umask %03o && exec "$0"`, startMask), path)
}
