// Package demo demonstrates and verifies Weir for a new user. Everything runs in one process on
// loopback, in three parts:
//
//  1. Replicate: replay a recorded workload on a real file system (see package trace) through NBD.
//  2. Go back: revert the volume to the second before a deletion, which only the journal has.
//  3. Move: write again, and cut over to the standby disk.
//
// Each part ends by comparing the result with the written data, byte by byte. The reference copy of
// that data is kept in memory, so the check trusts neither the gateway nor the provider.
package demo
