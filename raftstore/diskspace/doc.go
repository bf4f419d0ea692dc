// Package diskspace keeps a node running when its disk fills up. On ENOSPC, the libraries behind
// the snapshot index and the Raft log exit the process or become unusable until a restart. This
// package hides ENOSPC from them: a Spare reserves disk space and releases it when the disk is
// full, and FS makes an operation that still finds no space wait until there is some.
//
// Once an FS has hit a full disk, Check returns ErrFull until the spare has been restored. Callers
// check before they start work that needs space. Work that frees space continues, using the space
// that the spare released.
//
// A database that is waiting for space can still be closed. After StopWaiting, an operation that
// finds no space freezes the FS. From then on nothing reaches the disk, as if the process had
// crashed at that moment. Callers must check Frozen before they treat a write as durable.
//
// A failed sync is not retried, because earlier writes may have been lost
// (docs/dev/formats/store.md, section 5). Its error is returned to the caller.
package diskspace
