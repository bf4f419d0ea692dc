package monitor

import (
	"io"

	"github.com/weirstor/weir/appliance/backup"
	"github.com/weirstor/weir/appliance/internal/daemon"
)

// Backup implements admin.Keeper.
func (s *Overview) Backup(w io.Writer) error {
	return backup.Save(w, s.proc.Config.Data, daemon.CertsDir(s.proc.Config), s.proc.Clock.Now())
}
