// Package compat checks the two promises that Weir makes to the users of its releases.
//
// The stored data of every release still opens. Each release therefore adds archives to the tests,
// and no archive is ever replaced or deleted.
//
// Programs need to work only with the newest release. The tests keep one record of its Go API, REST
// API, commands, metrics and configuration keys, and build no older binary. They upgrade from that
// release while hosts write, and go back to it. A deliberate break of an interface needs a step in
// CHANGELOG.md. Delete its lines from the record, or list it in removedFromAPI in
// admin/released_test.go.
//
// The offered Go API consists of the packages target, target/nbd, target/nbd/client, target/iscsi
// and admin/calls; the types, constants and errors of admin/api; and client.Do, with the names that
// create and close a client.
//
// # Adding a release
//
// Run these steps in a checkout of the released commit, with V as its version, and commit the files
// afterwards. The archives contain the host name, so record them under a neutral one, for example
// with unshare --uts.
//
//  1. Add the version and the commit to harness.Releases.
//  2. Record a data directory: go test ./appliance -run OldData -write-old V
//  3. Record a pair, a protected server and a bucket:
//     go run ./tests/runner -full -run ^TestUpgrade ./tests/system -- -write-released
//  4. Record an interrupted restore, a held failback and a bucket with shared objects:
//     go run ./tests/runner -full -run '^TestReleased(Restore|Failback|SharedBucket)$' ./tests/restore ./tests/system -- -write-released
//  5. If the release stores something that none of these archives contains, add an archive of it and
//     a test, as in tests/system/released_losses_test.go.
//  6. Record the Go API: go test ./tests/compat -run ReleasedGoAPI -write-api
//  7. Record the REST API: gzip -9n < admin/openapi.json > admin/testdata/openapi-V.json.gz
//  8. Copy the first three columns of the table in docs/metrics.md to admin/metrics/testdata/metrics-V.list.
//  9. List each command with the flags of its help in cmd/weir/testdata/commands-V.list.
//  10. Record the configuration keys: go test ./appliance/config -run ReleasedKeys -write-keys V
//  11. Delete the files of steps 6 to 10 that belong to the release before V, and empty removedFromAPI.
//  12. Set the next version in release.Current and in the Makefile, and start its section in CHANGELOG.md.
//     Set release.OldestPeer and release.OldestReader to V. Add the released commit to docs/dev/formats/README.md,
//     and update the versions in docs/guide/upgrade.md and docs/guide/pair.md.
//  13. Delete the code that exists only for the programs of the release before V. Keep the code that
//     reads its data.
package compat
