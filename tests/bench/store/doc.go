// Command store measures the space that a node's store takes once it is idle, beside restic and
// borg.
//
//	go run ./tests/bench/store [-copy-mib N] [MACHINE...]
//
// It always measures four copies of random data. A MACHINE is a comma-separated list of raw images
// of one disk, the oldest first, such as web-installed.img,web-updated.img. Each machine is a
// group, and each image is a recovery point. The command measures the first image alone, and then
// all images together. It runs the encoder and the store in one process.
//
// machines.sh builds ten such machines:
//
//	go run ./tests/bench/store $(sudo tests/bench/store/machines.sh DIR)
//
// These measure what the points after the first add, and the time to read the newest and the
// oldest. To compare with an earlier release, copy this directory into its tree.
//
//	go run ./tests/bench/store -edits-mib 32
//	go run ./tests/bench/store -history $(sudo tests/bench/store/database.sh DIR 100000 250)
//
// rates.sh compares the rates of two builds.
package main
