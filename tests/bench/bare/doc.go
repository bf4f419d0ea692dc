// Command bare serves memory through one of Weir's frontends with nothing behind it, so that the frontend alone can be measured
// beside other servers. It serves until it is killed; benchmarks start it, nothing else should.
//
//	bare nbd   ADDR BYTES    export "v"
//	bare iscsi ADDR BYTES    target iqn.2026-11.io.weir:v, LUN 0, blocks of 512 bytes
package main
