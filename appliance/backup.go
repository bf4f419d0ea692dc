package appliance

import (
	"io"

	"github.com/weirstor/weir/appliance/backup"
)

// Backup implements admin.Keeper.
func (s *overview) Backup(w io.Writer) error {
	return backup.Save(w, s.proc.cfg.Data, CertsDir(s.proc.cfg), s.proc.clock.Now())
}
