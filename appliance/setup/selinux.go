package setup

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/selinux"
	"github.com/weirstor/weir/appliance/setup/service"
)

// labelSockets gives the directories of QEMU's sockets their SELinux type, with a rule that
// survives a relabeling.
func (p *planner) labelSockets() error {
	for _, socket := range p.sockets {
		dir := filepath.Dir(resolveLinks(socket))
		if selinux.HasImageType(dir) {
			continue
		}
		if _, err := exec.LookPath("semanage"); err != nil {
			return api.Advise(fmt.Errorf("%w: %s needs an SELinux label: %w", api.ErrUnavailable, dir, err), "install the package policycoreutils-python-utils")
		}

		p.node.stale = p.node.stale || socket == cloneSocket // it labels the socket at its start

		p.add(func(ctx context.Context) error {
			rule := func(action string) error {
				return service.Run(ctx, "semanage", "fcontext", action, "--type", selinux.ImageType, regexp.QuoteMeta(dir)+"(/.*)?")
			}
			if err := rule("--add"); err != nil && rule("--modify") != nil { // the rule may exist
				return err
			}
			return service.Run(ctx, "restorecon", "-RF", dir)
		}, "Give %s the SELinux type %s, so that QEMU can use it.", dir, selinux.ImageType)
	}

	return nil
}
