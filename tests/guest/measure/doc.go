// Command measure does the work inside the guest for the figures of a protected server.
//
//	measure copy DEVICE URI                 copies a disk to an NBD export, with as many requests in flight as the agent has
//	measure scatter DEVICE SEED             makes 200 writes of 4 KiB at random places of the first 32 MiB
//	measure adopt ROUND SIZE DISKSEQ        makes the pinned change tracking of one disk continue from a sealed round
//
// With adopt, a test can skip the first copy of a large, empty disk, which takes too long under
// emulation.
package main
