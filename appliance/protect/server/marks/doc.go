// Package marks defines the memory that a server's agent shares with the kernel: three bitmaps with
// one bit for each chunk of the protected disks, and a header that records which recovery point the
// bitmaps refer to.
//
//	Dirty    set by the kernel when a write completes; marking at issue would let the agent read a chunk before the data arrives
//	Issued   set by the kernel when a write is issued; it serves the consistency rule of package pass
//	Pending  chunks that the agent has taken from Dirty since the last sealed round
//
// The memory outlives the agent, but not a reboot. The agent may be killed between any two of its
// stores without losing a mark.
package marks
