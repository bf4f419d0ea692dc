// Package cli has the building blocks of a command: the connection to a daemon (Remote), command
// bodies that call it (Call and FromCall), and the behaviour that FinishTree derives from usage
// lines, such as --watch and shell completion.
package cli
