package server

import (
	"context"
	"fmt"
	"io"
	"os"

	"github.com/weirstor/weir/appliance/protect/server/host"
	"github.com/weirstor/weir/appliance/protect/server/prepare"
	"github.com/weirstor/weir/target/shell"
)

// Prepared is the result of Prepare.
type Prepared struct {
	prepare.Applied
	Warnings []string `json:"warnings"` // what may still keep a copy from booting
}

// Prepare adds the files with which a copy of the server boots and keeps its addresses. It needs
// neither a gateway nor the agent. The warnings are for a copy of the disks at paths, or else of
// the default ones. Slow steps are announced to progress.
func Prepare(ctx context.Context, paths []string, progress io.Writer) (Prepared, error) {
	if err := requireRoot(); err != nil {
		return Prepared{}, err
	}

	h := host.Host{}
	in, err := previous(h)
	if err != nil {
		return Prepared{}, err
	}

	inv, err := inspect(h)
	if err != nil {
		return Prepared{}, err
	}

	chosen, err := inv.choose(h, paths, in.selection)
	if err != nil {
		return Prepared{}, err
	}

	disks, err := inv.find(chosen)
	if err != nil {
		return Prepared{}, err
	}

	applied, err := prepare.Apply(ctx, h, inv.disks, progress)
	if err != nil {
		return Prepared{}, err
	}

	out := Prepared{applied, inv.planCopy(ctx, h, disks, new(listings)).warnings}
	if in.Machine != "" && agentDiffers(h) {
		out.Warnings = append(out.Warnings, fmt.Sprintf("The agent is another build of Weir, and may not give the copy's disks their serial numbers. "+
			"To upgrade it, run:\n  weir protect server %s", shell.Word(in.Machine)))
	}

	return out, nil
}

func agentDiffers(h host.Host) bool {
	agent, err := os.Stat(h.Path(programFile))
	if err != nil {
		return false
	}
	self, err := os.Stat(h.Path("/proc/self/exe"))
	return err == nil && self.Size() != agent.Size()
}

// Unprepare undoes Prepare.
func Unprepare(ctx context.Context) (prepare.Undone, error) {
	if err := requireRoot(); err != nil {
		return prepare.Undone{}, err
	}
	h := host.Host{}
	disks, err := h.Disks()
	if err != nil {
		return prepare.Undone{}, err
	}
	return prepare.Undo(ctx, h, disks)
}
