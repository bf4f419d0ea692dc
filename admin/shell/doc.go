// Package shell writes names and paths into commands that people copy, so that a POSIX shell reads each as one word.
package shell
