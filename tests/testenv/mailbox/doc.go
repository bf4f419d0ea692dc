// Package mailbox receives the mails of a test with aiosmtpd, an independent SMTP server.
package mailbox
