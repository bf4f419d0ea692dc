package group

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/access"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/checkpoint"
	"github.com/weirstor/weir/intercept/durable/recordfile"
	"github.com/weirstor/weir/target/shell"
)

// acceptLossName is the file with which an operator lets a damaged group open without the writes
// that the damage has destroyed. It counts for one start.
const acceptLossName = "accept-loss"

// OpenPath opens the group's write path, or creates it if the directory holds no group.
func (g *Home) OpenPath() (path *intercept.Group, err error) {
	dir, opt := g.Dir(), g.PathOptions()
	marker := filepath.Join(dir, acceptLossName)
	if opt.AcceptLoss, err = daemon.Exists(marker); err != nil {
		return nil, err
	}
	if opt.AcceptLoss {
		if err := g.Shared.Access.MarkStale(g.VolumeIDs()...); err != nil {
			return nil, err
		}
	}
	if path, err = intercept.Open(dir, opt); errors.Is(err, intercept.ErrNotGroup) {
		path, err = g.createPath()
	}

	switch {
	case err == nil && opt.AcceptLoss:
		if err := g.Proc.Files.Remove(marker); err != nil {
			return nil, errors.Join(err, path.Close())
		}
	case intercept.NeedsAcceptLoss(err):
		err = api.WithAdvice(err, api.Step("put back the file if you can. Otherwise, to accept the loss of those writes and open the group with all other data, "+
			"run this command and restart the gateway", "touch "+shell.Word(marker)))
	case errors.As(err, new(*intercept.DamageError)):
		err = api.WithAdvice(err,
			api.Step(fmt.Sprintf("put back the file that is missing or damaged. Otherwise, move the directory %s away and restart the gateway. The writes "+
				"after the newest recovery point then remain only in that directory. To fetch that point, run", dir),
				"weir group restore"+api.GroupArgument(g.Name)))
	}

	return path, err
}

// ReportRepair reports that one of the group's files was damaged, and that nothing is lost.
func (g *Home) ReportRepair(text string) { g.Event("warning", "group.repaired", text) }

func (g *Shared) reportRepair(text string) { g.Proc.Event("warning", "gateway.repaired", text) }

// openFile opens DATA/gateway.json, and says what to do if it is damaged or lost.
func (g *Shared) openFile() (*Stored[GatewayFile], error) {
	takeOver := api.Steps(api.Step("for each group run", "weir group takeover GROUP"), "then enter the settings of group main and of the volumes again")
	path := filepath.Join(g.Proc.Config.Data, "gateway.json")
	_, readErr := recordfile.File(path).Read()
	missing := errors.Is(readErr, os.ErrNotExist)
	file, err := OpenGatewayFile(g.Proc.Files, g.Proc.Config.Data, g.reportRepair)
	if err != nil && !missing && !errors.Is(err, os.ErrPermission) {
		return nil, api.Advise(err, "the data of the volumes is not affected. Restore the file from a backup of the configuration. "+
			"Without one, move it and %s away and start the gateway, which then has a new identity; %s", path+recordfile.BackupSuffix, takeOver)
	}

	if _, noGroup := os.Stat(filepath.Join(g.GroupDir(api.DefaultGroup), checkpoint.FileName)); err == nil && missing && noGroup == nil {
		g.Proc.Event("error", "gateway.identity_lost", path+" was missing, so this gateway has a new identity, and its groups become read-only. "+
			"Restore the file from a backup of the configuration and restart; or "+takeOver)
	}

	return file, err
}

// openAccess opens the access rules. It fails if they are lost, because all hosts would then be
// refused without an explanation.
func (g *Shared) openAccess() (*access.Table, error) {
	dir := filepath.Join(g.Proc.Config.Data, "access")
	marker, missing := filepath.Join(dir, startEmptyName), access.Missing(dir)
	if confirmed, _ := daemon.Exists(marker); missing && g.File.Get().HasAccessRules && !confirmed {
		mkdirErr := g.Proc.Files.MkdirAll(dir)
		return nil, errors.Join(api.WithAdvice(fmt.Errorf("the access rules in %s are missing", dir),
			api.Step("the data of the volumes is not affected. Put back the directory, or restore it from a backup of the configuration. Otherwise run "+
				"this command, start, and set the rules again; until then, the volumes are closed to other computers", "touch "+shell.Word(marker))),
			mkdirErr)
	}

	table, err := access.Open(g.Proc.Files, dir, g.reportRepair)
	if err != nil {
		return nil, err
	}

	if g.Proc.Role == api.RoleGateway {
		table.Gateway = g.Proc.CertName
	}

	table.Witness = witnessOfHosts(g.Proc.Config.Data)
	if err := table.KeepAttachments(recordfile.File(filepath.Join(g.Proc.Config.Data, "attachments.json")), g.reportRepair); err != nil {
		return nil, err
	}

	// The upgrade must not take lost rules for rules that were never set.
	if file := g.File.Get(); missing && file.HasAccessRules && !file.ClosesVolumes {
		if err := g.File.Change(func(f *GatewayFile) { f.ClosesVolumes = true }); err != nil {
			return nil, err
		}
	}

	g.noteAccessRules(!missing)
	table.AfterStore = func() { g.noteAccessRules(true) }
	return table, g.Proc.Files.Remove(marker)
}

// noteAccessRules only logs a failure, because a gateway must start on a full disk. The next start
// tries again.
func (g *Shared) noteAccessRules(exist bool) {
	if g.File.Get().HasAccessRules == exist {
		return
	}
	if err := g.File.Change(func(f *GatewayFile) { f.HasAccessRules = exist }); err != nil {
		g.Proc.Log.Warn("cannot record whether the gateway has access rules", "err", err)
	}
}
