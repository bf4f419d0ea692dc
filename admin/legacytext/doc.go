// Package legacytext extracts facts from the messages of earlier releases, whose daemons and stored
// records lack the fields for them. It also finds the commands that those releases put inside
// sentences.
//
// No other code may decide by the wording of Weir's messages. The texts here are copies of the
// released ones, and must stay as they are when a current message is reworded.
package legacytext
