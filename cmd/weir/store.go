package main

import (
	"strconv"

	"github.com/weirstor/weir/admin/api"
)

// showStore says in two lines what a provider node's data folder has.
func showStore(p *printer, s *api.Store) {
	if s == nil {
		return
	}
	p.row("  store", usize(s.StorePackBytes)+", content "+usize(s.LiveBytes)+" live, "+usize(s.DeadBytes)+" to be freed")
	p.row("  wire packs", usize(s.WirePackBytes))
	if b := s.Bucket; b != nil {
		p.row("  bucket", b.Address+", "+usize(b.Bytes)+" in "+strconv.FormatUint(b.Objects, 10)+" objects, "+usize(b.WaitingBytes)+" waiting")
		if b.Error != "" {
			p.row("  bucket fails", b.Error)
		}
	}
}
