package status

import (
	"strconv"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/cmd/weir/internal/output"
)

// showStore says in two lines what a provider node's data folder has.
func showStore(p *output.Printer, s *api.Store) {
	if s == nil {
		return
	}
	p.Row("  store", output.USize(s.StorePackBytes)+", content "+output.USize(s.LiveBytes)+" live, "+output.USize(s.DeadBytes)+" to be freed")
	p.Row("  wire packs", output.USize(s.WirePackBytes))
	if b := s.Bucket; b != nil {
		p.Row("  bucket", b.Address+", "+output.USize(b.Bytes)+" in "+strconv.FormatUint(b.Objects, 10)+" objects, "+output.USize(b.WaitingBytes)+" waiting")
		if b.Error != "" {
			p.Row("  bucket fails", b.Error)
		}
	}
}
