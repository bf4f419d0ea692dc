// Package shell quotes names and paths for the commands that Weir prints, so that a shell reads each as one word. Every value in
// such a command goes through it, and a test in tests/lint checks that. It imports nothing of this module.
package shell
