// Command bare serves a block device in memory through one of Weir's frontends, so that the
// frontend alone can be compared with other servers. It runs until it is killed, and is meant only
// for benchmarks.
//
//	bare nbd   ADDR BYTES    export "v"
//	bare iscsi ADDR BYTES    target iqn.2026-11.io.weir:v, LUN 0, blocks of 512 bytes
package main
