// Package output prints for people or as JSON: aligned tables, sizes and times, and progress bars.
// A Printer escapes control characters, because names of files and volumes come from untrusted
// hosts.
package output
