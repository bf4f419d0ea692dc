// Runner builds and runs the test suite. The test targets of the Makefile call it from the root of
// the repository:
//
//	go run ./tests/runner [flags] [packages] [-- flags of the tests]
//
// Each top-level test runs in a process of its own. Most slow tests wait for timers or for other
// processes, so the runner starts more tests while the processors are idle. Separate processes also
// mean that tests cannot disturb each other's environment or memory measurements, and that a panic
// or a hang ends only one test.
//
// A test that makes no progress for almost three minutes fails with the stacks of all its
// processes. A failed test is never retried. The output of every test is kept in build/test/logs.
//
// With -resume, a full run keeps its seed and its passes in build/test/resume until every test has
// passed. A pass counts only for the same test binary, programs, flags, user, installed packages
// and input files. For a test that starts weir, the inputs are that binary and all files of the
// tree except other packages' tests. For any other test, they are the files that it has opened, its
// package's testdata, and the scripts and configuration files of the tree.
//
// Package suite decides which tests run, and which of them with the race detector.
package main
