// Package shell formats the commands that Weir prints. Word quotes a name or a path, so that a
// shell reads it as one word. Step puts a command on a line of its own below the sentence that
// introduces it. Tests in tests/lint check that every message uses both.
//
// The package imports nothing of this module. Packages that import admin/api call Step through
// api.Step.
package shell
