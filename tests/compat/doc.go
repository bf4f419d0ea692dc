// Package compat checks that the packages offered to other programs keep the exported API of every
// release, and that every release has the files that the other compatibility tests read.
//
// # Adding a release
//
// Run these steps in a checkout of the released commit, with V as its version, and commit the files
// afterwards. Steps 8 and 9 run the released binary, so they also work in a later checkout.
//
//  1. Add the version and the commit to harness.Releases. TestRollingUpgrade builds the newest one from there.
//  2. Record the Go API: go test ./tests/compat -run ReleasedGoAPI -write-api V
//  3. Record a data directory: go test ./appliance -run OldData -write-old V
//  4. Record the REST API: gzip -9n < admin/openapi.json > admin/testdata/openapi-V.json.gz
//  5. Copy the first three columns of the table in docs/metrics.md to admin/metrics/testdata/metrics-V.list.
//  6. List each command with the flags of its help in cmd/weir/testdata/commands-V.list.
//  7. Record the configuration keys: go test ./appliance/config -run ReleasedKeys -write-keys V
//  8. Record a pair, a protected server and a bucket:
//     go run ./tests/runner -full -run ^TestUpgrade ./tests/system -- -write-released V
//  9. Record an interrupted restore, a held failback and a bucket with shared objects:
//     go run ./tests/runner -full -run '^TestReleased(Restore|Failback|SharedBucket)$' ./tests/restore ./tests/system -- -write-released V
//  10. Set the next version in appliance/version.go and in the Makefile, and start its section in CHANGELOG.md. Add the released commit to
//     docs/formats/README.md, and update the versions in the examples of docs/guide/upgrade.md and docs/guide/pair.md.
//
// The archives of steps 8 and 9 contain the host name, so record them under a neutral one, for
// example with unshare --uts. TestReleasedVolumeFailback has archives of release 0.5.0 only. They
// are recorded in the same way, which needs strace.
package compat
