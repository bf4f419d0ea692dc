package bucket

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/minio/minio-go/v7/pkg/credentials"
)

// ErrCredentials means that no usable credentials were found.
var ErrCredentials = errors.New("no keys for the bucket")

// Credentials are the access keys of an S3 account. Formatting them hides their values, so that they never reach a log.
type Credentials struct {
	access, secret, session string

	file string               // file from which to refresh the keys; "" if none
	role credentials.Provider // role provider that supplies the keys; nil if none
}

// NewCredentials returns static credentials. session may be "".
func NewCredentials(access, secret, session string) Credentials {
	return Credentials{access: access, secret: secret, session: session}
}

// String keeps the keys out of what is printed.
func (Credentials) String() string { return "(keys)" }

// GoString keeps the keys out of what is printed.
func (Credentials) GoString() string { return "(keys)" }

// Names of the environment variables, which are also used in a credentials file.
const (
	envAccess  = "AWS_ACCESS_KEY_ID"
	envSecret  = "AWS_SECRET_ACCESS_KEY"
	envSession = "AWS_SESSION_TOKEN"
)

// LoadCredentials reads credentials from file, or from the environment if file is "". The file consists of NAME=VALUE
// lines with the names of the environment variables. The case of the names and spaces around = are ignored. Only the
// file's owner may have access to it.
func LoadCredentials(file string) (Credentials, error) {
	get := os.Getenv
	where := "the environment"
	if file != "" {
		m, err := readKeys(file)
		if err != nil {
			return Credentials{}, fmt.Errorf("%w: %w", ErrCredentials, err)
		}
		get, where = func(name string) string { return m[name] }, file
	}
	c := Credentials{access: get(envAccess), secret: get(envSecret), session: get(envSession)}
	if c.access == "" || c.secret == "" {
		return Credentials{}, fmt.Errorf("%w: %s and %s must be set in %s; for those of the machine's role set s3.role", ErrCredentials, envAccess, envSecret, where)
	}
	return c, nil
}

func readKeys(file string) (map[string]string, error) {
	info, err := os.Stat(file)
	if err != nil {
		return nil, err
	}
	if mode := info.Mode().Perm(); mode&0o077 != 0 {
		return nil, fmt.Errorf("%s may be read by others (mode %04o): chmod 600 it", file, mode)
	}
	b, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	m := map[string]string{}
	for s := bufio.NewScanner(bytes.NewReader(b)); s.Scan(); {
		line := strings.TrimSpace(s.Text())
		if line == "" || line[0] == '#' || line[0] == '[' {
			continue
		}
		name, value, ok := strings.Cut(line, "=")
		if !ok {
			return nil, fmt.Errorf("%s: a line is not NAME=VALUE", file)
		}
		m[strings.ToUpper(strings.TrimSpace(name))] = strings.TrimSpace(value)
	}
	return m, nil
}
