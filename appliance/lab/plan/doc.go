// Package plan simulates the lag of a recorded workload on links of different speeds, using the
// packaged sizes that were measured in the recording. Simulate is a pure function.
//
// In the simulation, epoch i holds the writes of the i-th interval. It is sealed at the end of that
// interval, sent when the link is free, and committed when its last byte has arrived. Its lag is
// the age of its oldest write at that moment. A real gateway merges epochs when it is behind, but
// the simulation does not, so the figures for a link that is too slow are a worst case.
package plan
