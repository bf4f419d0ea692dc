package support

import (
	"net/url"
	"regexp"
	"slices"

	"github.com/weirstor/weir/appliance/config"
)

// hidden replaces redacted text.
const hidden = "(left out)"

// Redact returns a copy of c without possible secrets: the paths and queries of webhooks, passwords
// in URLs, and the arguments of commands. It keeps the names of files that hold secrets.
func Redact(c config.Config) config.Config {
	c.Alerts.Webhooks = slices.Clone(c.Alerts.Webhooks)
	for i := range c.Alerts.Webhooks {
		c.Alerts.Webhooks[i].URL = hostOnly(c.Alerts.Webhooks[i].URL)
	}
	c.Encryption.Command = programOnly(c.Encryption.Command)
	c.Encryption.Older.Command = programOnly(c.Encryption.Older.Command)
	c.Disks = slices.Clone(c.Disks)
	for i := range c.Disks {
		c.Disks[i].Place = string(Text([]byte(c.Disks[i].Place)))
	}
	return c
}

func hostOnly(address string) string {
	u, err := url.Parse(address)
	if err != nil {
		return hidden
	}
	return u.Scheme + "://" + u.Host + "/" + hidden
}

func programOnly(command []string) []string {
	if len(command) < 2 {
		return command
	}
	return []string{command[0], hidden}
}

var (
	userInfo = regexp.MustCompile(`(?i)([a-z][a-z0-9+.-]*://)[^\s/"]+@`)
	ownToken = regexp.MustCompile(`weir_[A-Z2-7]{20,}`)
	bearer   = regexp.MustCompile(`(?i)\b(bearer|basic) +[^\s"]+`)
)

// Text redacts apparent secrets in free text: tokens, and user names and passwords in URLs.
func Text(b []byte) []byte {
	b = userInfo.ReplaceAll(b, []byte("${1}"+hidden+"@"))
	b = ownToken.ReplaceAll(b, []byte(hidden))
	return bearer.ReplaceAll(b, []byte("$1 "+hidden))
}
