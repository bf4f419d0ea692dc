package textfile

import (
	"regexp"
	"slices"
	"strings"
	"unicode"
)

// ownToken matches the tokens that Weir creates: those for joining a cluster or a pair, and API
// tokens.
var ownToken = regexp.MustCompile(`^(?:(?:weir-join-|weirpair1-)[\w-]+|weir_[A-Z2-7]{26})$`)

var (
	// replyMarks precede each line that a reply quotes.
	replyMarks = regexp.MustCompile(`(?m)^[ \t>]*>[ \t]*`)
	// softBreak is how the encoding quoted-printable wraps a long line (RFC 2045 section 6.7).
	softBreak = regexp.MustCompile(`=\n`)
	// beforeToken matches a command that takes a token, with any prompt or sentence before it, or
	// an assignment.
	beforeToken = regexp.MustCompile(`(?s)^.*\bweir\s+(?:setup\s+source|cluster\s+join|pair\s+join)\s|^\s*(?:export\s+)?[A-Z_]+=`)
	// afterToken matches the flags that follow the token in such a command, or a comment.
	afterToken = regexp.MustCompile(`(?s)[ \t](?:--[a-z-]+[ \t=]|#).*`)
)

// OwnToken returns the token in text if that is one of Weir's own, as it arrives in a mail or a
// chat: wrapped, quoted, or as a part of the command that takes it. It reports false for any other
// text, and for two tokens. It does not check that the token is complete.
func OwnToken(text string) (token string, ok bool) {
	lines := slices.DeleteFunc(strings.Split(text, "\n"), isComment)
	text = strings.Join(lines, "\n")
	text = softBreak.ReplaceAllString(text, "\n")
	text = replyMarks.ReplaceAllString(text, "")
	text = beforeToken.ReplaceAllString(text, "")
	text = afterToken.ReplaceAllString(text, "")
	token = strings.Map(func(r rune) rune {
		if isAddedByMail(r) {
			return -1
		}
		return r
	}, text)
	if !ownToken.MatchString(token) || strings.Count(token, token[:len("weir-join")]) > 1 {
		return "", false
	}
	return token, true
}

// isAddedByMail reports whether r is white space, a quotation mark, or an invisible character such
// as a soft hyphen.
func isAddedByMail(r rune) bool {
	return unicode.In(r, unicode.White_Space, unicode.Quotation_Mark, unicode.Cf) || r == '`' || r == '>' || r == '<'
}
