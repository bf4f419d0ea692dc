// Package sitereport formats the report of a site as plain text, for the terminal and for mails.
package sitereport
