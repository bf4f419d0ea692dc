package textfile

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"
)

// ErrEmpty means that the input has no secret.
var ErrEmpty = errors.New("it is empty")

// assignment matches a line that assigns a secret to a variable. Without export, the name must be
// in capitals and mention a secret, because a password or Base64 text can contain an equals sign
// too.
var assignment = regexp.MustCompile(`^\s*(?:export\s+\w+|(?:[A-Z0-9]+_)*(?:PASSWORD|PASS|SECRET|TOKEN|KEY)(?:_[A-Z0-9]+)*)\s*=\s*([^=\s].*)?$`)

// Password returns the one secret in b, which may have blank lines and comment lines around it. A
// password can contain any character, so its line is taken literally unless it is an assignment
// such as PASSWORD="...". See Caveat.
func Password(b []byte) (string, error) {
	return secret(b, func(line string) string { return line })
}

// Token is like Password, for a secret that a program generated. It also removes what Unquote
// removes.
func Token(b []byte) (string, error) {
	token, err := secret(b, Unquote)
	switch {
	case errors.Is(err, errSeveralLines):
		return "", fmt.Errorf("%w; if a mail program has wrapped the token, join its lines", err)
	case strings.HasPrefix(token, ">"):
		return "", errors.New("it begins with >, as a quotation in a mail does; remove that mark")
	}
	return token, err
}

// EnvToken returns the Token in an environment variable, or "" if it has none.
func EnvToken(name string) (string, error) {
	token, err := Token([]byte(os.Getenv(name)))
	if err != nil && !errors.Is(err, ErrEmpty) {
		return "", fmt.Errorf("%s: %w", name, err)
	}
	return token, nil
}

var errSeveralLines = errors.New("it must have one")

func isComment(line string) bool { return strings.HasPrefix(strings.TrimSpace(line), "#") }

func secret(b []byte, bare func(line string) string) (string, error) {
	lines := slices.DeleteFunc(strings.Split(string(Decode(b)), "\n"), func(line string) bool { return strings.TrimSpace(line) == "" })
	if len(lines) > 1 { // a single line is the secret even if it starts with #
		lines = slices.DeleteFunc(lines, isComment)
	}

	switch {
	case len(lines) == 0:
		return "", ErrEmpty
	case len(lines) > 1:
		return "", fmt.Errorf("it has %d lines that are not comments; %w", len(lines), errSeveralLines)
	case strings.Contains(lines[0], "\x00"):
		return "", errors.New("it contains zero bytes; save it as UTF-8")
	}

	value := bare(lines[0])
	if m := assignment.FindStringSubmatch(lines[0]); m != nil {
		value = Unquote(m[1])
	}
	if value == "" {
		return "", ErrEmpty
	}
	return value, nil
}

// ReadPassword returns the Password in a file.
func ReadPassword(path string) (string, error) { return readSecret(path, Password) }

// ReadToken returns the Token in a file.
func ReadToken(path string) (string, error) { return readSecret(path, Token) }

func readSecret(path string, parse func([]byte) (string, error)) (string, error) {
	b, err := Read(path)
	if err != nil {
		return "", err
	}
	value, err := parse(b)
	if err != nil {
		return "", fmt.Errorf("%s: %w", path, err)
	}
	return value, nil
}

// ScanPassword returns the Password at the start of a stream. If the first line has it,
// ScanPassword does not wait for the stream to end, and ignores the other lines.
func ScanPassword(r io.Reader) (string, error) {
	in := bufio.NewReader(io.LimitReader(r, bytesMax))
	b, err := in.ReadBytes('\n')
	first := strings.TrimSpace(string(Decode(b)))
	isUTF16 := len(b) > 0 && b[0] >= 0xfe // its line end is more than one byte
	if err == nil && (isUTF16 || first == "" || first == "#" || strings.HasPrefix(first, "# ")) {
		var rest []byte
		rest, err = io.ReadAll(in)
		b = append(b, rest...)
	}

	if err != nil && !errors.Is(err, io.EOF) {
		return "", err
	}
	return Password(b)
}

// Caveat returns a sentence for the user if a password has quotes, a comment or outer spaces, which
// are probably not meant to be part of it. Otherwise it returns "".
func Caveat(password string) string {
	if Unquote(password) == password {
		return ""
	}
	return "quotes, spaces and # on the line count as part of the password; to exclude them, write PASSWORD='...'"
}
