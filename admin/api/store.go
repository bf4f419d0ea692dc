package api

// Store is the storage usage in a provider node's data directory.
type Store struct {
	WirePacks      uint64  `json:"wire_packs" doc:"packs as gateways sent them, which are kept until every replica has ingested them"`
	WirePackBytes  uint64  `json:"wire_pack_bytes"`
	LandingBytes   uint64  `json:"landing_bytes" doc:"files of the log that has the small wire packs, at most"`
	StorePacks     uint64  `json:"store_packs" doc:"packs with the content of points"`
	StorePackBytes uint64  `json:"store_pack_bytes"`
	LiveBytes      uint64  `json:"live_bytes" doc:"uncompressed size of the content that retained points reference"`
	DeadBytes      uint64  `json:"dead_bytes" doc:"uncompressed size of the unreferenced content that is freed when its pack is compacted"`
	DiskBytes      uint64  `json:"disk_bytes,omitempty" doc:"size of the file system that has the store"`
	FreeBytes      uint64  `json:"free_bytes,omitempty" doc:"available space on that file system"`
	WrittenBytes   uint64  `json:"written_bytes" doc:"written for new points since the start"`
	Bucket         *Bucket `json:"bucket,omitempty" doc:"where store packs end up, if not on the nodes"`
	RewrittenBytes uint64  `json:"rewritten_bytes" doc:"written again since the start, to free packs that are mostly dead"`
}
