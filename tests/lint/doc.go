// Package lint holds the house rules that can be tested. Its tests read the source tree: allowed
// imports (the table in the root doc.go), a doc.go in every package, formatting, steps that run
// after a failure, links in the documents, the length of the manual, quoting in printed commands,
// the number of a type's methods, writes that bypass the mirror of a pair, and the list of Debian
// packages.
package lint
