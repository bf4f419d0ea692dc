package attach

import (
	"net/url"
	"strings"

	"github.com/weirstor/weir/target/nbd/client"
)

// identityPrefix marks the texts that Weir has generated, in an export's description and in a
// device's backend identifier.
const identityPrefix = "weir:"

// Describe returns the description of an export by which a host recognizes its content; see
// docs/dev/nbd.md. content must be equal for two connections only if the host may keep its cache
// between them.
func Describe(content string) string {
	return identityPrefix + url.Values{"content": {content}}.Encode()
}

// contentOf is the inverse of Describe. It returns "" if the server has sent no identity.
func contentOf(info client.Info) string { return parseFields(info.Description).Get("content") }

// parseFields returns the fields of a text with identityPrefix, and none for any other text.
func parseFields(text string) url.Values {
	query, ok := strings.CutPrefix(text, identityPrefix)
	if !ok {
		return nil
	}
	fields, err := url.ParseQuery(query)
	if err != nil {
		return nil
	}
	return fields
}
