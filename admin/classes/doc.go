// Package classes presents the five classes of changes to people: their names, their colours, and
// the table of what each has changed and sent. The web pages, the commands and the manual's chart
// all use it. JSON and metrics use a class's ID instead of its name.
package classes
