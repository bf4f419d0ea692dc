// Package estimate predicts what replication needs on links of different speeds. Disks works from
// samples of disks that Weir does not serve yet, and File from the trace of a gateway.
//
// # The first copy
//
// The encoder is too slow for enough samples to find out how full a large disk is, and small samples
// would hide most of what it saves. So there are two phases. The survey reads many small cells, and
// prices them with a fast compressor. The encoder then packages a few large windows, which are
// chosen in proportion to that price. The ratio of the two results corrects the survey's total.
//
// Each phase visits its samples in an order of which every prefix is evenly spread, and so can stop
// when its time is up. A survey finds only the duplicates among its own cells, which lie at the same
// offsets of all disks. The estimate is therefore too high for large disks that have the same content
// at different offsets.
//
// # The lag
//
// In the simulation, epoch i holds the writes of the i-th interval. It is sealed at the end of that
// interval, sent when the link is free, and committed when its last byte has arrived. Its lag is
// the age of its oldest write at that moment. A real gateway merges epochs when it is behind, but
// the simulation does not, so the figures for a link that is too slow are a worst case.
package estimate
