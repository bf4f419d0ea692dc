// Package tracker marks the writes to a server's disks with eBPF programs, in the shared memory of
// package marks. The programs are assembled at run time with the structure offsets of the running
// kernel, so the server needs no compiler and no kernel module. They attach to the BTF tracepoints
// block_rq_issue and block_rq_complete, below partitions, LVM, RAID and encryption.
//
// The map and the links are pinned, so marking continues while no agent runs.
//
// # Ways to lose a write
//
//   - The kernel skips a program that is already running on the same CPU. Task, softirq and hardirq contexts can nest, so three
//     copies of the completion program are attached. A missed issue event only makes a pass fail.
//   - Multipath NVMe sends requests to hidden devices, which are therefore watched too.
//   - Passthrough commands have no sector range. They are counted, and cause a comparison of the disks.
//   - A merged discard request covers several ranges that are not adjacent, so its bios are marked one by one.
//   - cilium/ebpf v0.22.0 assembles every atomic operation as an addition unless the instruction's constant is set.
//
// # Licence
//
// The kernel lets only programs with a GPL-compatible licence read its structures. The BPF
// instructions that program.go generates are therefore also offered under "Dual BSD/GPL": at your
// choice, the 2-clause BSD licence or version 2 of the GNU GPL.
package tracker
